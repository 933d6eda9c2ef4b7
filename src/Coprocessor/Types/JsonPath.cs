using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.RegularExpressions;

namespace TiKvActors.Coprocessor.Types;

/// <summary>A step of a path that names one member or element.</summary>
/// <param name="Key">The key of a member; null for an element.</param>
/// <param name="Index">The index of an element. It is negative if it counts from the end.</param>
internal readonly record struct JsonPathLeg(byte[]? Key, long Index = 0);

/// <summary>A path to parts of a JSON value, such as <c>$.items[0 to last - 1]**.name</c>.</summary>
internal sealed partial class JsonPath
{
    private const string Space = @"[\x20\t-\r]";
    private const string Position = $"(?<position>[0-9]+|last({Space}*-{Space}*[0-9]+)?)";

    /// <summary>The memory of a parsed step, and the work of parsing it.</summary>
    private const int StepCost = 256;

    private readonly EvalContext _context;
    private readonly List<Func<Json, IEnumerable<Json>>> _steps = [];
    private readonly List<JsonPathLeg> _legs = [];
    private bool _canMatchTwice;

    /// <exception cref="SqlException">The text is no path.</exception>
    public JsonPath(Datum path, EvalContext context)
    {
        _context = context;
        var text = Utf8Text.TrimAscii(context.TextOf(path));
        if (!text.StartsWith('$'))
            throw Invalid(1);
        for (var at = 1; at < text.Length; )
        {
            context.Spend(StepCost);
            context.Allocate(StepCost);
            var step = Step().Match(text, at);
            _steps.Add((step.Success ? ReadStep(step.Groups) : null) ?? throw Invalid(at + 1));
            at += step.Length;
        }
    }

    /// <summary>True if the path can match several values.</summary>
    public bool HasWildcard { get; private set; }

    /// <summary>The steps to the only value that the path can match.</summary>
    /// <exception cref="SqlException">The path can match several values.</exception>
    public ReadOnlySpan<JsonPathLeg> Legs =>
        HasWildcard ? throw WildcardIsNotAllowed() : CollectionsMarshal.AsSpan(_legs);

    public static SqlException WildcardIsNotAllowed() =>
        new(
            SqlErrorCode.JsonPathHasWildcard,
            "In this situation, path expressions may not contain the * and ** tokens or an array range."
        );

    /// <summary>Returns each matching value once, in the order of the document.</summary>
    public List<Json> Find(Json document)
    {
        var mark = _context.Budget.Bytes;
        List<Json> found = [document];
        foreach (var step in _steps)
        {
            _context.Spend(2L * Json.MemberSteps * found.Count);
            var matches = found.SelectMany(step);
            // Two matches are the same value if their bytes are at the same address.
            var seen = _canMatchTwice ? new HashSet<ReadOnlyMemory<byte>>() : null;
            found = [];
            foreach (var match in matches)
            {
                _context.Spend(2 * Json.MemberSteps);
                if (seen?.Add(match.Data) == false)
                    continue;
                _context.Allocate(Json.InstanceBytes);
                found.Add(match);
            }

            _context.Budget.ReleaseSince(mark, (long)Json.InstanceBytes * found.Count);
        }

        return found;
    }

    private static SqlException Invalid(int position) =>
        new(
            SqlErrorCode.InvalidJsonPath,
            $"Invalid JSON path expression. The error is around character position {position}."
        );

    /// <summary>Returns a value and all values in it, in pre-order.</summary>
    private static IEnumerable<Json> WithDescendants(Json json)
    {
        yield return json;
        var open = new Stack<IEnumerator<JsonMember>>([json.Members.GetEnumerator()]);
        while (open.TryPeek(out var members))
        {
            if (!members.MoveNext())
            {
                open.Pop().Dispose();
                continue;
            }

            yield return members.Current.Value;
            open.Push(members.Current.Value.Members.GetEnumerator());
        }
    }

    /// <returns>The index, negative if it counts from the end; null if it is too large.</returns>
    private static long? ReadPosition(string text)
    {
        if (text == "last")
            return -1;
        if (!uint.TryParse(text.Split('-')[^1], CultureInfo.InvariantCulture, out var number))
            return null;
        if (text[0] == 'l')
            return -1L - number;
        return number;
    }

    private static IEnumerable<Json> Elements(Json json, long first, long last)
    {
        // Any other value counts as an array of itself. In TiDB and TiKV the range must then begin with 0; MySQL also
        // accepts "last".
        if (json.Type != JsonType.Array)
            return first == 0 && last >= -1 ? [json] : [];
        var count = json.Count;
        first = first < 0 ? count + first : first;
        last = last < 0 ? count + last : Math.Min(last, count - 1);
        // A range that begins before the array is empty in TiDB and TiKV. MySQL shortens it.
        return first < 0 || first > last
            ? []
            : Enumerable.Range((int)first, (int)(last - first + 1)).Select(json.ValueAt);
    }

    /// <returns>Null if the step is invalid.</returns>
    private Func<Json, IEnumerable<Json>>? ReadStep(GroupCollection step)
    {
        if (step["position"].Captures is [var from, ..] positions)
        {
            HasWildcard |= positions.Count > 1;
            if (ReadPosition(from.Value) is not { } first || ReadPosition(positions[^1].Value) is not { } last)
                return null;
            _legs.Add(new JsonPathLeg(Key: null, first));
            return first <= last || first < 0 != last < 0 ? json => Elements(json, first, last) : null;
        }

        if (step["key"] is { Success: true, Value: var name })
        {
            var quoted = Encoding.UTF8.GetBytes($"\"{name}\"");
            if (!JsonText.IsValid(quoted, _context))
                return null;
            var key = JsonText.Unquote(quoted, _context);
            _legs.Add(new JsonPathLeg(key.ToArray()));
            return json => json.Find(key.Span, _context) is { } member ? [member] : [];
        }

        HasWildcard = true;
        _canMatchTwice |= step["descendants"].Success;
        var container = step["elements"].Success ? JsonType.Array : JsonType.Object;
        return step["descendants"].Success ? WithDescendants : json => json.Type == container ? json.Values : [];
    }

    [GeneratedRegex(
        $$"""
            \G{{Space}}*(
                \.{{Space}}*(\* | "(?<key>(?>[^"\\]+|\\.)*)"
                  | (?<key>[A-Za-z_$\u0080-\uFFFF][0-9A-Za-z_$\u0080-\uFFFF]*))
              | \[{{Space}}*((?<elements>\*) | {{Position}}({{Space}}+to{{Space}}+{{Position}})?){{Space}}*\]
              | (?<descendants>\*\*)(?=[^*]))
            """,
        RegexOptions.IgnorePatternWhitespace | RegexOptions.ExplicitCapture
    )]
    private static partial Regex Step();
}
