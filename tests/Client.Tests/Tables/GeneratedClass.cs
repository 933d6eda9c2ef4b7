using System.Reflection;
using System.Reflection.Emit;
using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;

namespace TiKvActors.Client.Tests.Tables;

internal enum MemberKind
{
    Number,
    Text,
    Enum,
    Time,
    Union,
    Object,
    List,
}

public union Either<T1, T2>(T1, T2);

/// <summary>
/// A member of a generated class, or the class itself. A model holds its values as numbers under its identity, which
/// no change of the class affects.
/// </summary>
internal sealed record GeneratedMember(string Identity, string Name, MemberKind Kind)
{
    public const int EnumValues = 3;

    /// <summary>The value that a migration gives a required member.</summary>
    public const int RequiredDefault = 1;

    /// <summary>The JSON of a time for each value of the model.</summary>
    private static readonly string[] _times = ["2027-03-28T02:30:00Z", "2027-03-28T02:30:00", "0001-01-01T00:00:00"];

    /// <summary>Those of an object, or of a list's items.</summary>
    public GeneratedMember[] Members { get; init; } = [];

    /// <summary>True if the member can be neither absent nor null.</summary>
    public bool IsRequired { get; init; }

    /// <summary>The number of an enum's first value. It grows when a value is inserted before the others.</summary>
    public int Offset { get; init; }

    /// <summary>What a number's JSON is multiplied by, as when cents replace a price.</summary>
    public int Factor { get; init; } = 1;

    public bool IsScalar => Kind < MemberKind.Object;

    public IEnumerable<GeneratedMember> Descendants => Members.SelectMany(member => member.Descendants.Prepend(member));

    /// <summary>Returns the path of a descendant, as a migration takes it; null if it is none.</summary>
    public string? PathOf(GeneratedMember target)
    {
        var paths = Members.Select(m => m == target ? m.Name : m.PathOf(target)?.Insert(0, $"{m.Name}."));
        return paths.FirstOrDefault(path => path is not null)?.Insert(0, Kind == MemberKind.List ? "*." : "");
    }

    /// <summary>Gives a member the value of its sibling, in all objects of a model.</summary>
    public void Copy(JsonNode? model, GeneratedMember source, GeneratedMember target)
    {
        foreach (var owner in (model as JsonArray ?? (IEnumerable<JsonNode?>)[model]).OfType<JsonObject>())
        {
            if (Members.Contains(source))
                owner[target.Identity] = source.ToJson(owner[source.Identity]) is { } json
                    ? source.ToModel(json)
                    : null;
            foreach (var member in Members)
                member.Copy(owner[member.Identity], source, target);
        }
    }

    /// <summary>Gives the required members that are null in a model the value that a migration gives them.</summary>
    public void Fill(JsonNode? model)
    {
        foreach (var owner in (model as JsonArray ?? (IEnumerable<JsonNode?>)[model]).OfType<JsonObject>())
        {
            foreach (var member in Members)
            {
                if (member.IsRequired)
                    owner[member.Identity] ??= RequiredDefault;
                member.Fill(owner[member.Identity]);
            }
        }
    }

    /// <summary>Returns a copy in which one member is another, or is removed.</summary>
    public GeneratedMember Replace(GeneratedMember old, GeneratedMember? next) =>
        ReferenceEquals(this, old)
            ? next!
            : this with
            {
                Members = [.. Members.Select(member => member.Replace(old, next)).OfType<GeneratedMember>()],
            };

    /// <summary>Returns the JSON that this version of the class has for a value of the model.</summary>
    public JsonNode? ToJson(JsonNode? model)
    {
        model ??= IsRequired ? RequiredDefault : null;
        return (model, Kind) switch
        {
            (null, _) => null,
            (_, MemberKind.Number) => (int)model * Factor,
            (_, MemberKind.Text) => $"{model}",
            (_, MemberKind.Enum) => (int)model + Offset,
            (_, MemberKind.Time) => _times[(int)model],
            (_, MemberKind.Union) => (int)model % 2 == 0 ? (int)model : $"{model}",
            (JsonArray items, _) => new JsonArray([.. items.Select(ToJson)]),
            _ => new JsonObject(Members.Select(m => KeyValuePair.Create(m.Name, m.ToJson(model[m.Identity])))),
        };
    }

    /// <summary>Returns the model's value for a scalar's JSON.</summary>
    public int ToModel(JsonNode json) =>
        Kind switch
        {
            MemberKind.Number => ParseNumber($"{json}") / Factor,
            MemberKind.Enum => ParseNumber($"{json}") - Offset,
            MemberKind.Time => Math.Max(0, _times.IndexOf($"{json}")),
            _ => ParseNumber($"{json}"),
        };

    /// <summary>Accepts any text, so that the functions have results for made-up records too.</summary>
    public static int ParseNumber(string text) => int.TryParse(text, out var number) ? number : 1;

    public Type Compile(ModuleBuilder module)
    {
        var type = Kind switch
        {
            MemberKind.Number => typeof(int),
            MemberKind.Text => typeof(string),
            MemberKind.Enum => CompileEnum(module),
            MemberKind.Time => typeof(DateTime),
            MemberKind.Union => typeof(Either<int, string>),
            MemberKind.Object => CompileClass(module),
            _ => typeof(List<>).MakeGenericType(CompileClass(module)),
        };
        return type.IsValueType && !IsRequired ? typeof(Nullable<>).MakeGenericType(type) : type;
    }

    private Type CompileEnum(ModuleBuilder module)
    {
        var values = module.DefineEnum($"E{Guid.NewGuid():N}", TypeAttributes.Public, typeof(int));
        for (var value = -Offset; value < EnumValues; value++)
            values.DefineLiteral($"V{value}", value + Offset);
        return values.CreateType();
    }

    private Type CompileClass(ModuleBuilder module)
    {
        const byte NotNullable = 1;
        var builder = module.DefineType($"C{Guid.NewGuid():N}", TypeAttributes.Public);
        foreach (var member in Members)
        {
            var field = builder.DefineField(member.Name, member.Compile(module), FieldAttributes.Public);
            if (!member.IsRequired)
                continue;
            field.SetCustomAttribute(new(typeof(JsonRequiredAttribute).GetConstructor([])!, []));
            field.SetCustomAttribute(new(typeof(NullableAttribute).GetConstructor([typeof(byte)])!, [NotNullable]));
        }

        return builder.CreateType();
    }
}

/// <summary>The function of a unique index. It has the same value only for the records 0 and 1, or 2 and 3.</summary>
internal sealed record UniqueFunction(int Version, int Divisor, int Shift)
{
    public (int, int) Of(int id, int indexed) => (id / 2, indexed / Divisor + Shift);
}

/// <summary>One release of an application with a generated class. It takes and returns records as JSON.</summary>
internal abstract class GeneratedProgram
{
    public const string Key = "id";
    public const string Indexed = "indexed";

    public static GeneratedProgram Create(
        GeneratedMember root,
        List<List<Action<TableMigration>>> migrations,
        UniqueFunction[] functions
    )
    {
        var assembly = AssemblyBuilder.DefineDynamicAssembly(new("Generated"), AssemblyBuilderAccess.Run);
        var type = root.Compile(assembly.DefineDynamicModule("Generated"));
        var indexed = root.Members.Single(member => member.Identity == Indexed).Name;
        return (GeneratedProgram)
            Activator.CreateInstance(typeof(Typed<>).MakeGenericType(type), indexed, migrations, functions)!;
    }

    public abstract Task<JsonNode?> GetAsync(ITransactionalReader reader, int id);

    public abstract Task PutAsync(ITransaction transaction, JsonNode record);

    public abstract Task<List<int>> FindAsync(ITransactionalReader reader, int value);

    public abstract Task DeleteAsync(ITransaction transaction, int id);

    /// <summary>Returns the keys in the version of the unique index that is ready, with its function.</summary>
    public abstract Task<(UniqueFunction Function, List<int> Keys)> ScanUniqueAsync(ISnapshot snapshot);

    public abstract Task BuildAsync(ITransactionClient client);

    public abstract Task MigrateAsync(ITransactionClient client);

    public abstract Task RewriteAsync(ITransactionClient client);

    private sealed class Typed<T> : GeneratedProgram
        where T : class
    {
        private readonly TikvTable<T, int> _table = new("generated", KeyOf);
        private readonly TikvIndex<T> _index;
        private readonly List<(UniqueFunction Function, TikvIndex<T> Index)> _unique = [];

        public Typed(string indexed, List<List<Action<TableMigration>>> migrations, UniqueFunction[] functions)
        {
            foreach (var function in functions)
            {
                var index = _table.UniqueIndex("unique", record =>
                    function.Of(KeyOf(record), NumberOf(record, indexed))
                );
                _unique.Add((function, index.Version(function.Version)));
            }

            _index = _table.Index(Indexed, record => NumberOf(record, indexed));
            foreach (var (i, steps) in migrations.Index())
            {
                var migration = _table.Migration(i + 1);
                steps.ForEach(step => step(migration));
            }
        }

        public override async Task<JsonNode?> GetAsync(ITransactionalReader reader, int id) =>
            JsonNode.Parse(reader.Serializer.Serialize(await _table.GetAsync(reader, id)));

        public override Task PutAsync(ITransaction transaction, JsonNode record) =>
            _table.PutAsync(
                transaction,
                transaction.Serializer.Deserialize<T>(transaction.Serializer.Serialize(record))!
            );

        public override async Task<List<int>> FindAsync(ITransactionalReader reader, int value) =>
            await _index.ScanAsync(reader, new(value)).Select(KeyOf).ToListAsync();

        public override Task DeleteAsync(ITransaction transaction, int id) => _table.DeleteAsync(transaction, id);

        public override async Task<(UniqueFunction Function, List<int> Keys)> ScanUniqueAsync(ISnapshot snapshot)
        {
            var (function, index) = await _unique[^1].Index.IsReadyAsync(snapshot) ? _unique[^1] : _unique[0];
            return (function, await index.ScanAsync(snapshot).Select(KeyOf).ToListAsync());
        }

        public override Task BuildAsync(ITransactionClient client) => _unique[^1].Index.BuildAsync(client);

        public override Task MigrateAsync(ITransactionClient client) => _table.MigrateAsync(client);

        public override Task RewriteAsync(ITransactionClient client) => _table.RewriteAsync(client);

        private static int KeyOf(T record) => NumberOf(record, Key);

        private static int NumberOf(T record, string field) =>
            typeof(T).GetField(field)!.GetValue(record) switch
            {
                string text => GeneratedMember.ParseNumber(text),
                var value => Convert.ToInt32(value, provider: null),
            };
    }
}
