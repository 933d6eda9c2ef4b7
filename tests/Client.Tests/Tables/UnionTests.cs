using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;

namespace TiKvActors.Client.Tests.Tables;

/// <summary>Tests unions and closed hierarchies in the classes of tables and queues.</summary>
public sealed partial class UnionTests : TableTestBase
{
    [Fact]
    public void Unions_and_closed_hierarchies_come_back_from_tables_and_queues() =>
        Time.Run(async () =>
        {
            await ExpectAsync<Either<int, string>>(1, "1", "a", default);
            await ExpectAsync<Either<int, string>?>(1, "a", null);
            await ExpectAsync<Either<DayOfWeek, DateTime>>(DayOfWeek.Monday, DateTime.UnixEpoch);
            await ExpectAsync<Either<Cat, bool>>(new Cat("a", 9), true);
            await ExpectAsync<Pet<Cat, Dog>>(new Cat("a", 9), new Dog("a", true));
            await ExpectAsync<Either<Shape, string>>(new Square(1), new Circle(1), "a");
            await ExpectAsync<Shape>(new Square(1), new Circle(1));
            await ExpectAsync<Tree>(1, new Branch(1, new Branch(2, 3)));

            async Task ExpectAsync<T>(params T[] values)
            {
                var table = Table<T>($"{Guid.NewGuid():N}");
                table.Index("text", box => $"{box.Value}");
                var queue = new TikvQueue<Box<T>>(table.Name);
                foreach (var box in values.Select(value => new Box<T>(1, value)))
                {
                    await PutAsync(table, box);
                    await Client.RunAsync(t => queue.EnqueueAsync(t, box, new() { Id = "a", Replace = true }));
                    Assert.Equal(box, await table.GetAsync(Client, 1));
                    Assert.Equal(box, (await queue.GetAsync(Client, "a"))!.GetValue());
                }
            }
        });

    [Fact]
    public void Union_works_with_a_generated_contract() =>
        Time.Run(async () =>
        {
            var client = await Cluster.ConnectAsync(o => o with { Serializer = new JsonTikvSerializer(Json.Default) });
            var table = Table<Either<int, string>>();
            await client.Transactions.RunAsync(t => table.PutAsync(t, new(1, "1")));
            Assert.Equal(new(1, "1"), await table.GetAsync(Client, 1));
        });

    [Fact]
    public void Type_that_cannot_be_read_back_is_told_its_attribute() =>
        Time.Run(async () =>
        {
            await ExpectAsync<Either<Cat, Dog>>(new Cat("a", 9), "[JsonUnion(TypeClassifier = typeof(JsonUnionType");
            await ExpectAsync<Bare>(new BareCase(1), "[JsonPolymorphic(InferClosedTypePolymorphism = true)]");
            await ExpectAsync<Either<Stack<int>, bool>>(new Stack<int>([1, 2]), "a stack would come back reversed");

            async Task ExpectAsync<T>(T value, string advice)
            {
                var putting = () => PutAsync(Table<T>(), new Box<T>(1, value));
                Assert.Contains(advice, (await Assert.ThrowsAsync<NotSupportedException>(putting)).Message);
            }
        });

    /// <summary>
    /// Follows each class by each other one. Unless a release is refused, it reads the other's values as they were, or
    /// not at all, and its rewrite loses nothing.
    /// </summary>
    [Fact]
    public void No_change_of_a_union_misreads_or_loses_a_value() =>
        Time.Run(async () =>
        {
            Release[] releases =
            [
                new Release<Either<int, string>>("text", 1, "a"),
                new Release<Either<long, string>>("long", 1L, "a"),
                new Release<Either<int, DateTime>>("time", 1, DateTime.UnixEpoch),
                new Release<Either<Cat, string>>("cat", new Cat("a", 9), "a"),
                new Release<Pet<Cat, Dog>>("pets", new Cat("a", 9), new Dog("a", true)),
                new Release<Pet<Cat, Older.Dog>>("aged", new Cat("a", 9), new Older.Dog("a", true, 3)),
                new Release<Pet<Cat, Renamed.Dog>>("renamed", new Renamed.Dog("a", true)),
                new Release<Pet<Cat, Dog, Fish>>("fish", new Dog("a", true), new Fish("a", 2)),
                new Release<Pet<Cat, Dog, Phoenix>>("phoenix", new Dog("a", true), new Phoenix(1, 2)),
                new Release<Pet<Cat, Phoenix, string>>("no dog", new Phoenix(1, 2), "a"),
            ];
            var accepted = new List<string>();
            foreach (var (older, newer) in releases.SelectMany(a => releases.Where(b => b != a).Select(b => (a, b))))
            {
                var table = $"{older.Name} to {newer.Name}";
                await older.WriteAsync(Client, table);
                if (await Record.ExceptionAsync(() => newer.WriteAsync(Client, table)) is { } refusal)
                {
                    Assert.Contains(".Convert<", Assert.IsType<TableDefinitionException>(refusal).Message);
                    continue;
                }

                accepted.Add(table);
                foreach (var (writer, reader) in new[] { (older, newer), (newer, older) })
                {
                    await reader.RewriteAsync(Client, table, writer);
                    await writer.CheckAsync(Client, table);
                }
            }

            HashSet<string> harmless = ["text to long", "pets to aged", "aged to pets", "pets to fish", "fish to pets"];
            Assert.Superset(harmless, accepted.ToHashSet());
        });

    [Fact]
    public void Member_of_one_case_is_not_carried_over_to_another() =>
        Time.Run(async () =>
        {
            var newer = Table<Pet<Cat, Older.Dog>>();
            await PutAsync(newer, new Box<Pet<Cat, Older.Dog>>(1, new Older.Dog("a", true, 3)));
            await PutAsync(Table<Pet<Cat, Dog>>(), new Box<Pet<Cat, Dog>>(1, new Cat("a", 9)));
            Assert.Equal(new(1, new Cat("a", 9)), await newer.GetAsync(Client, 1));
        });

    [Fact]
    public void Queue_of_a_union_gets_a_case_that_older_programs_would_misread_with_a_migration() =>
        Time.Run(async () =>
        {
            var older = new TikvQueue<Pet<Cat, Dog>>("pets") { ClassName = "Pet" };
            await Client.RunAsync(t => older.EnqueueAsync(t, new Cat("a", 9), new() { Id = "cat" }));
            var newer = new TikvQueue<Pet<Cat, Dog, Phoenix>>("pets") { ClassName = "Pet" };
            newer.Migration(1).Convert<JsonNode, JsonNode>("", json => json, back: json => json);
            await EnqueueAsync("dog", new Dog("a", true));
            Assert.Contains("MigrateAsync", await RefusalOfAsync(() => EnqueueAsync("phoenix", new Phoenix(1, 2))));

            await newer.MigrateAsync(Client);
            await EnqueueAsync("phoenix", new Phoenix(1, 2));
            Assert.Equal(
                [new Cat("a", 9), new Dog("a", true), new Phoenix(1, 2)],
                await newer.ScanAsync(Client, JobState.Waiting).Select(job => job.GetValue().Value).ToListAsync()
            );

            Task EnqueueAsync(string id, Pet<Cat, Dog, Phoenix> pet) =>
                Client.RunAsync(t => newer.EnqueueAsync(t, pet, new() { Id = id }));
        });

    [Fact]
    public void Closed_hierarchy_is_checked_like_any_other() =>
        Time.Run(async () =>
        {
            await PutAsync(Table<Shape>(), new Box<Shape>(1, new Square(1)));
            var error = await RefusalOfAsync(() => Table<Renamed.Shape>().GetAsync(Client, 1));
            Assert.Contains(".Rename(\"value.[$type=Square].side\", \"width\")", error);
        });

    private static TikvTable<Box<T>, int> Table<T>(string name = "box") => new(name, box => box.Id);

    private abstract record Release(string Name)
    {
        /// <summary>The key of each value, with the name of its case.</summary>
        public abstract IEnumerable<(string Key, string Case)> Cases { get; }

        public abstract Task WriteAsync(ITransactionClient client, string table);

        /// <summary>Reads and rewrites those of another release's records that this one can read.</summary>
        public abstract Task RewriteAsync(ITransactionClient client, string table, Release writer);

        public abstract Task CheckAsync(ITransactionClient client, string table);
    }

    private sealed record Release<T>(string Name, params T[] Values) : Release(Name)
        where T : IUnion
    {
        public override IEnumerable<(string Key, string Case)> Cases => Entries.Select(e => (e.Key, CaseOf(e.Value)));

        private IEnumerable<Entry> Entries => Values.Select((value, i) => new Entry($"{Name} {i}", value));

        public override Task WriteAsync(ITransactionClient client, string table) =>
            client.RunAsync(t => Open(table).BatchPutAsync(t, Entries));

        public override async Task RewriteAsync(ITransactionClient client, string table, Release writer)
        {
            foreach (var (key, name) in writer.Cases)
            {
                var failure = await Record.ExceptionAsync(async () =>
                {
                    var entry = await Open(table).GetAsync(client, key);
                    Assert.Equal(name, CaseOf(entry!.Value));
                    await client.RunAsync(t => Open(table).PutAsync(t, entry));
                });
                var isUnknownCase = failure is UnreadableValueException && Cases.All(own => own.Case != name);
                Assert.True(failure is null || isUnknownCase, $"{table}: {failure}");
            }
        }

        public override async Task CheckAsync(ITransactionClient client, string table) =>
            Assert.Equal(Entries, await Open(table).BatchGetAsync(client, Entries.Select(entry => entry.Key)));

        private static TikvTable<Entry, string> Open(string table) => new(table, entry => entry.Key);

        private static string CaseOf(T union) => union.Value is int or long ? "number" : union.Value!.GetType().Name;

        private sealed record Entry(string Key, T Value);
    }

    private sealed record Box<T>(int Id, T Value);

    [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
    private union Pet<T1, T2>(T1, T2);

    [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
    private union Pet<T1, T2, T3>(T1, T2, T3);

    private union Tree(int, Branch);

    private sealed record Branch(Tree Left, Tree Right);

    private sealed record Cat(string Name, int Lives);

    private sealed record Dog(string Name, bool IsGood);

    private sealed record Fish(string Name, int Fins);

    /// <summary>A program that lacks this case takes it for a cat.</summary>
    private sealed record Phoenix(int Lives, int Wings);

    [JsonPolymorphic(InferClosedTypePolymorphism = true)]
    private closed record Shape;

    private sealed record Square(int Side) : Shape;

    private sealed record Circle(int Radius) : Shape;

    private closed record Bare;

    private sealed record BareCase(int Side) : Bare;

    private static class Older
    {
        public sealed record Dog(string Name, bool IsGood, int Age);
    }

    private static class Renamed
    {
        public sealed record Dog(string Name, bool IsNice);

        [JsonPolymorphic(InferClosedTypePolymorphism = true)]
        public closed record Shape;

        public sealed record Square(int Width) : Shape;
    }

    [JsonSerializable(typeof(Box<Either<int, string>>))]
    private sealed partial class Json : JsonSerializerContext;
}
