using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Collections.ObjectModel;
using System.ComponentModel.DataAnnotations.Schema;
using System.Net;
using System.Numerics;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace TiKvActors.Client.Tests;

/// <summary>What the serializer stores comes back, and it refuses the rest.</summary>
public sealed partial class StoredObjectTests
{
    private static readonly JsonTikvSerializer _default = JsonTikvSerializer.Default;

    /// <summary>The settings of 1.0.0-rc.1.</summary>
    private static readonly JsonSerializerOptions _released = new(JsonSerializerDefaults.Web) { IncludeFields = true };

    [Theory]
    [InlineData("default")]
    [InlineData("context")]
    [InlineData("options")]
    public void Entity_comes_back_and_has_the_released_format(string kind)
    {
        var serializer = kind switch
        {
            "context" => new(EntityJson.Default),
            "options" => new(_released),
            _ => _default,
        };
        var account = new Account("ada") { Branch = "north" };
        account.Add(100);
        var json = JsonSerializer.SerializeToUtf8Bytes(account, _released);
        Assert.Equal(json, serializer.Serialize(account));

        var copy = serializer.Deserialize<Account>(json)!;
        copy.Add(5);
        Assert.Equal(
            (account.Id, "ada", "north", 105, 2),
            (copy.Id, copy.Owner, copy.Branch, copy.Balance, copy.Version)
        );
        Assert.Equal([100, 5], copy.Lines);
        Assert.Equal(["opened", "added", "added"], copy.Notes);
        Assert.Empty(copy.Events);
    }

    [Fact]
    public void Getter_that_hides_its_field_or_throws_is_named()
    {
        var serializer = new TikvClientOptions().Serializer;
        Assert.Equal(3, serializer.Deserialize<Crate>(serializer.Serialize(new Crate { Stock = 3 }))!.Stock);
        Assert.Contains("Crate.Stock", Refuse(new Crate { Stock = -3 }));
        Assert.Contains("Crate.Mean", Refuse(new Crate { Prices = [] }));

        string Refuse(Crate crate) => Assert.Throws<NotSupportedException>(() => serializer.Serialize(crate)).Message;
    }

    [Fact]
    public void Types_without_a_matching_constructor_come_back()
    {
        Assert.Equal(300, Copy(new Price(euros: 3)).Cents);
        Assert.Equal("a", Copy(Code.Of("a")).Text);
        Assert.Equal(new Size(2, 3), Copy(new Size(2, 3)));
        Assert.Equal(new Size(2, 3), Copy<Size?>(new Size(2, 3)));
    }

    [Fact]
    public void Collections_behind_views_come_back_with_their_comparers()
    {
        var shelf = new Shelf();
        shelf.Add("Fig");
        shelf.Add("");
        var copy = Copy(shelf);
        Assert.Equal(["Fig", ""], copy.Items);
        Assert.True(copy.Tags.Contains("FIG"));
        Assert.Equal(3, copy.Lengths["FIG"]);
        Assert.Equal(["Fig"], copy.Names);
        Assert.Equal(2, copy.NameCount);
    }

    [Fact]
    public void Plain_values_come_back()
    {
        Same((1, "a", (int?)null));
        Same(Tuple.Create(1, "a"));
        Same(KeyValuePair.Create("a", DayOfWeek.Friday));
        Same(
            new
            {
                Time = DateTime.Now,
                Offset = DateTimeOffset.Now,
                Link = new Uri("https://example.com"),
                Price = 1.10m,
            }
        );
        Same(new Vector2(1, 2));
        Same(new[] { double.NaN, double.NegativeInfinity, 0.1 });
        Same(new byte[] { 1 });
        Same<IReadOnlyList<int>>([1, 2]);
        Same(Enumerable.Range(0, 3).Select(i => i * 2));
        Same(new Queue<int>([1, 2]));
        Same(new SortedSet<int> { 2, 1 });
        Same(new HashSet<string>(StringComparer.Ordinal) { "a" });
        Same(new ConcurrentDictionary<string, int>(Enumerable.Range(0, 99).ToDictionary(i => $"{i}")));
        Same(ImmutableDictionary<Guid, int>.Empty.Add(Guid.NewGuid(), 1));
        Same<Shape>(new Circle(2));
        Assert.Equal([1], Copy<ImmutableArray<int>?>([1])!.Value.ToList());
        Assert.Equal([1f], Copy<ReadOnlyMemory<float>>(new[] { 1f }).ToArray());
        Assert.Equal(20, Copy(Enumerable.Range(0, 20).Select(i => new Price(i)).ToImmutableHashSet()).Count);
        Assert.Equal(1, (int)Copy(new JsonObject { ["a"] = 1 })["a"]!);
        Assert.Equal("1", Copy<object>(JsonElement.Parse("1")).ToString());

        static void Same<T>(T value)
        {
            Assert.Equal(value, Copy(value));
            Assert.Equal(value, JsonSerializer.Deserialize<T>(_default.Serialize(value), _released));
        }
    }

    [Fact]
    public void Value_that_would_come_back_different_is_refused_with_the_member_and_the_remedy()
    {
        Refused<List<Animal>>([new(), new Dog("rex")], "Value[1]", "[JsonDerivedType");
        Refused(new Dictionary<string, Animal> { ["a"] = new Dog("rex") }, "Value[a]", "[JsonDerivedType");
        Refused<IPet>(new Dog("rex"), "$.value", "[JsonDerivedType");
        Refused(new Kennel { Pets = { new Dog("rex") } }, "Value.Pets", "[JsonDerivedType");
        Refused<object>(1, "Value", "real type");
        Refused(new BigInteger(7), "Value", "[JsonConverter]");
        Refused(new Complex(1, 2), "Value", "[JsonConverter]");
        Refused(new StringBuilder("a"), "Value", "[JsonConverter]");
        Refused(IPAddress.Loopback, "Value", "[JsonConverter]");
        Refused(new List<int> { 1 }.AsReadOnly(), "$.value", "[JsonConverter]");
        Refused(new Stack<int>([1, 2]), "Value", "Use a list");
        Refused(ImmutableStack.Create(1, 2), "Value", "Use a list");
        Refused(new Dictionary<string, int>(StringComparer.OrdinalIgnoreCase), "Value", "comparer");
        Refused(new SortedSet<int>(Comparer<int>.Create((a, b) => b - a)), "Value", "comparer");
        Refused(new HashSet<int>(EqualityComparer<int>.Create((_, _) => true)), "Value", "comparer");
        Refused(new PagedList { Total = 9 }, "Value.Total", "contains the collection");
        Refused("\ud83d", "Value", "UTF-16");
        Refused(new Prefixed("a"), "Value.Id", "constructor");
        Refused(new Card("1234"), "Value.Number", "getter");
        Refused(new Counter().Increment(), "Value._count", "[JsonInclude]");
        Assert.Throws<NotSupportedException>(() => _default.Serialize<Animal>(new Dog("rex")));
    }

    [Fact]
    public void Cycle_is_refused_unless_the_options_handle_it()
    {
        var link = new Link();
        link.Next = link;
        Refused(link, "Value.Next", "[JsonIgnore]");
        var preserving = new JsonTikvSerializer(
            new JsonSerializerOptions { ReferenceHandler = ReferenceHandler.Preserve }
        );
        var copy = preserving.Deserialize<Link>(preserving.Serialize(link))!;
        Assert.Same(copy, copy.Next);
        var ignoring = new JsonTikvSerializer(
            new JsonSerializerOptions { ReferenceHandler = ReferenceHandler.IgnoreCycles }
        );
        Assert.Equal("""{"Next":null}"""u8, ignoring.Serialize(link));
    }

    [Fact]
    public void Attributes_and_converters_apply_and_helpers_are_not_state()
    {
        var value = new Annotated { Secret = "s", Callback = () => { } };
        value.Set(7);
        var copy = Copy(value);
        Assert.Equal((7, "7", null), ((int)copy.Number, copy.Label, copy.Secret));
    }

    [Fact]
    public void Released_values_that_would_now_be_refused_stay_readable()
    {
        Assert.Empty(_default.Deserialize<Kennel>("""{"pets":[{}]}"""u8)!.Pets);
        Assert.Equal(2, _default.Deserialize<Shelf>("""{"lengths":{"a":1,"A":1}}"""u8)!.Lengths.Count);
        Assert.Equal(["opened"], _default.Deserialize<Account>("{}"u8)!.Notes);
    }

    [Fact]
    public void Getter_without_a_setter_is_refused_without_reflection()
    {
        var options = new JsonSerializerOptions
        {
            TypeInfoResolver = EntityJson.Default.WithAddedModifier(JsonTikvSerializer.RequireSetters),
        };
        var refusal = Assert.Throws<NotSupportedException>(() => JsonSerializer.Deserialize<Account>("{}", options));
        Assert.Contains("Account.Balance", refusal.Message);
        Assert.Equal(new Dog("rex"), JsonSerializer.Deserialize<Dog>("""{"Name":"rex"}""", options));
    }

    private static T Copy<T>(T value) =>
        _default.Deserialize<Holder<T>>(_default.Serialize(new Holder<T>(value)))!.Value;

    private static void Refused<T>(T value, string member, string remedy)
    {
        var refusal = Assert.Throws<NotSupportedException>(() => _default.Serialize(new Holder<T>(value)));
        Assert.Contains(member, refusal.Message);
        Assert.Contains(remedy, refusal.Message);
    }

    private sealed record Holder<T>(T Value);

    private abstract class Entity
    {
        public Guid Id { get; } = Guid.NewGuid();
        public int Version { get; private set; }

        [NotMapped]
        public List<string> Events { get; } = [];

        protected void Touch() => Version++;
    }

    private sealed class Account : Entity
    {
        private readonly List<int> _lines = [];

        public Account(string owner)
        {
            Owner = owner;
            Events.Add("created");
        }

        private Account() { }

        public string? Owner { get; }
        public string? Branch { get; init; }
        public int Balance { get; private set; }
        public IReadOnlyList<int> Lines => _lines.AsReadOnly();
        public List<string> Notes { get; } = ["opened"];
        public bool IsEmpty => Balance == 0;

        public void Add(int amount)
        {
            Balance += amount;
            _lines.Add(amount);
            Notes.Add("added");
            Touch();
        }
    }

    private sealed class Shelf
    {
        private readonly List<string> _items = [];
        private readonly List<string> _names = [];
        private readonly HashSet<string> _tags = new(StringComparer.OrdinalIgnoreCase);

        public ReadOnlyCollection<string> Items => _items.AsReadOnly();
        public IEnumerable<string> Names => _names.Where(name => name != "");
        public int NameCount => _names.Count;
        public IReadOnlySet<string> Tags => _tags;
        public Dictionary<string, int> Lengths { get; set; } = new(StringComparer.OrdinalIgnoreCase);

        public void Add(string item)
        {
            _items.Add(item);
            _names.Add(item);
            _tags.Add(item);
            Lengths[item] = item.Length;
        }
    }

    private sealed class Annotated
    {
        private readonly Lock _gate = new();
        private string? _cache;

        [JsonInclude]
        private int _included;

        [JsonPropertyName("n")]
        [JsonConverter(typeof(NumberConverter))]
        public BigInteger Number { get; private set; }

        [JsonIgnore]
        public string? Secret { get; set; }
        public string Label => _cache ??= $"{_included}";
        public string Unique => $"{Label} {Guid.NewGuid()}";
        public object SyncRoot { get; } = new();
        internal Action? Callback { get; set; }

        public void Set(int number)
        {
            Number = number;
            lock (_gate)
                _included = number;
        }
    }

    private sealed class NumberConverter : JsonConverter<BigInteger>
    {
        public override BigInteger Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            reader.GetInt64();

        public override void Write(Utf8JsonWriter writer, BigInteger value, JsonSerializerOptions options) =>
            writer.WriteNumberValue((long)value);
    }

    private sealed class Price(int euros)
    {
        public int Cents { get; } = euros * 100;
    }

    private sealed class Prefixed(string id)
    {
        public string Id { get; } = $"id-{id}";
    }

    private sealed class Card(string number)
    {
        public string Number => $"**{number[^2..]}";
    }

    private sealed class Code
    {
        private Code(string text) => Text = text;

        public string Text { get; }

        public static Code Of(string text) => new(text);
    }

    private readonly struct Size(int width, int height)
    {
        public readonly int Width = width;

        public int Height { get; } = height;
    }

    private sealed class Counter
    {
        private int _count;

        public int Total => _count;

        public Counter Increment()
        {
            _count++;
            return this;
        }
    }

    private sealed class PagedList : List<int>
    {
        public int Total { get; set; }
    }

    private sealed class Link
    {
        public Link? Next { get; set; }
    }

    private sealed class Kennel
    {
        public List<IPet> Pets { get; } = [];
    }

    private interface IPet;

    private record Animal;

    private sealed record Dog(string Name) : Animal, IPet;

    [JsonDerivedType(typeof(Circle), "circle")]
    private abstract record Shape;

    private sealed record Circle(int Radius) : Shape;

    [JsonSerializable(typeof(Account))]
    [JsonSerializable(typeof(Dog))]
    private sealed partial class EntityJson : JsonSerializerContext;

    private sealed class Crate
    {
        private int _stock;
        private string? _label;

        public int Stock
        {
            get => Math.Max(0, _stock);
            set => _stock = value;
        }

        public string Label
        {
            get => _label ?? "";
            set => _label = value;
        }

        public List<int> Prices { get; init; } = [1];

        public double Mean => Prices.Average();
    }
}
