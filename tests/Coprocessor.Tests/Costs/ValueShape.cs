using System.Collections.Concurrent;
using System.Text;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Tests.Costs;

/// <summary>A way in which a value can be large. Each is the worst case of some parser or search.</summary>
internal sealed class ValueShape(string name, Func<int, Datum> create)
{
    private static readonly ValueShape _periodic = Text("", "ab");
    private static readonly ValueShape _path = Text("$", "[0]");
    private static readonly ValueShape _wildcards = Text("$", "**[0]");
    private static readonly ValueShape _numbers = Document("numbers", n => ArrayOf(n / 13, i => $"{i}"));
    private static readonly ValueShape _objects = Document("objects", n => ArrayOf(n / 32, i => $"{{\"a\":{i}}}"));
    private static readonly ValueShape _keys = Document("keys", n => ObjectOf(n / 24));
    private static readonly ValueShape _vector = new("vector", n => Datum.OfVector(Plans.Many(n, _ => (byte)1)));

    private readonly ConcurrentDictionary<int, Datum> _values = [];

    public static ValueShape[] All { get; } =
    [
        _periodic,
        Text("", "1"),
        Text("1", " ", "x"),
        Text("", "1:"),
        Text("2020-01-01 1:1:1.", "0", "x"),
        Text("", "ßﷺ"),
        Text("", "%r"),
        Text("", "(a|b)*"),
        Text("[", "[:"),
        Text("[", "[],1,", "1]"),
        Text("\"", @"a\n", "\""),
        Text("$.\"", "a", "\""),
        _path,
        _wildcards,
        new("invalid UTF-8", n => Plans.Many(n, _ => (byte)0x80)),
        _numbers,
        _objects,
        _keys,
        Document("nulls", n => ArrayOf(n / 5, _ => "null")),
        Document("deep", n => $"{Repeat("[", 90)}{ArrayOf(n / 13, i => $"{i}")}{Repeat("]", 90)}"),
        Document("digits", n => $"\"{Repeat("1", n)}\""),
        Document("controls", n => $"\"{Repeat(@"\u0001", 6 * n)}\""),
        _vector,
        new("count", n => 64L * n),
    ];

    /// <summary>Shapes that make each other worse.</summary>
    public static (ValueShape First, ValueShape Second)[] Pairs { get; } =
    [
        (_periodic, new("near miss", n => $"{Repeat("ab", n / 2)}baab")),
        (_periodic, new("near miss after %", n => $"%{Repeat("ab", n / 2)}b")),
        (_periodic, Text("", "AB")),
        (Text("", "1"), Text("", @"\0")),
        (_numbers, _numbers),
        (_keys, _keys),
        (_objects, Document("reversed objects", n => ArrayOf(n / 32, i => $"{{\"a\":{n / 32 - 1 - i}}}"))),
        (_keys, _path),
        (_numbers, _wildcards),
        (_vector, _vector),
    ];

    public DatumKind Kind => Of(64).Kind;

    /// <summary>Repeats a text up to a number of bytes.</summary>
    public static string Repeat(string part, int bytes) =>
        new StringBuilder().Insert(0, part, bytes / Encoding.UTF8.GetByteCount(part)).ToString();

    public static string ArrayOf(int count, Func<int, string> element) =>
        $"[{string.Join(',', Plans.Many(count, element))}]";

    public static string ObjectOf(int count) => $"{{{string.Join(',', Plans.Many(count, i => $"\"k{i}\":1"))}}}";

    public static Datum JsonOf(Datum text) => JsonText.Parse(text.Memory, new EvalContext(new()));

    /// <summary>Returns a value of roughly a number of bytes.</summary>
    public Datum Of(int bytes) => _values.GetOrAdd(bytes, create);

    public override string ToString() => name;

    private static ValueShape Text(string start, string part, string end = "") =>
        new($"'{start}{part}{part}…{end}'", n => start + Repeat(part, n) + end);

    private static ValueShape Document(string name, Func<int, string> text) => new(name, n => JsonOf(text(n)));
}
