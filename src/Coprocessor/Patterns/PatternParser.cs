using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;
using TiKvActors.Coprocessor.Types;
using static TiKvActors.Coprocessor.Patterns.PatternNode;
using Group = TiKvActors.Coprocessor.Patterns.PatternNode.Group;

namespace TiKvActors.Coprocessor.Patterns;

/// <summary>The flags that a pattern can switch, as in <c>(?i)</c>.</summary>
[Flags]
internal enum PatternFlags
{
    None = 0,
    IgnoreCase = 1,
    Multiline = 1 << 1,
    DotMatchesNewline = 1 << 2,
    Lazy = 1 << 3,
}

/// <summary>Parses TiDB's regular expressions, which have the RE2 syntax of Go 1.23.</summary>
internal sealed partial class PatternParser
{
    /// <summary>Parsing and compiling recurse, and must fit into a thread's stack below the deepest plan.</summary>
    public const int MaxHeight = 250;

    /// <summary>Go's limit for a count, and for the product of nested counts.</summary>
    private const int MaxCopies = 1000;

    /// <summary>The estimated memory that the parser needs for one character of a pattern.</summary>
    private const int BytesPerCharacter = 256;

    private static readonly CharacterSet _notNewline = CharacterSet.Parse("A").Negate();

    private readonly PatternReader _reader;
    private PatternFlags _flags;
    private int _groups;
    private int _depth;

    private PatternParser(PatternReader reader, PatternFlags flags)
    {
        _reader = reader;
        _flags = flags;
    }

    private bool IgnoresCase => _flags.HasFlag(PatternFlags.IgnoreCase);

    /// <returns>The tree, and the number of groups that capture.</returns>
    /// <exception cref="SqlException">The pattern is invalid.</exception>
    /// <exception cref="UnsupportedRequestException">
    /// The pattern is too large, or has a class that is not implemented.
    /// </exception>
    public static (PatternNode Root, int Groups) Parse(
        ReadOnlySpan<byte> pattern,
        PatternFlags flags,
        EvalContext context
    )
    {
        context.Allocate(BytesPerCharacter * (long)pattern.Length);
        if (!System.Text.Unicode.Utf8.IsValid(pattern))
            throw PatternReader.Invalid("invalid UTF-8");
        var reader = new PatternReader(Encoding.UTF8.GetString(pattern), context);
        var parser = new PatternParser(reader, flags);
        var root = parser.ReadChoice();
        if (!reader.Rest.IsEmpty)
            throw PatternReader.Invalid("unexpected )");
        return (root, parser._groups);
    }

    private static UnsupportedRequestException TooDeep() =>
        new($"a regular expression is nested more than {MaxHeight} levels deep");

    private static PatternNode CheckHeight(PatternNode node) => node.Height <= MaxHeight ? node : throw TooDeep();

    private static int ParseCount(ReadOnlySpan<char> digits) =>
        int.TryParse(digits, CultureInfo.InvariantCulture, out var count) && count <= MaxCopies
            ? count
            : throw InvalidCount();

    private static SqlException InvalidCount() => PatternReader.Invalid("invalid repeat count");

    /// <summary>A brace that doesn't begin such a count is an ordinary character.</summary>
    [GeneratedRegex(@"^\{(0|[1-9][0-9]*)(,(0|[1-9][0-9]*)?)?\}", RegexOptions.ExplicitCapture)]
    private static partial Regex Count();

    [GeneratedRegex("^[imsU]*(-[imsU]+)?[:)]", RegexOptions.ExplicitCapture)]
    private static partial Regex Flags();

    [GeneratedRegex("^P?<[0-9A-Za-z_]+>")]
    private static partial Regex GroupName();

    private PatternNode ReadChoice()
    {
        var parts = new List<PatternNode>();
        do
        {
            parts.Add(ReadSequence());
        } while (_reader.TrySkip("|"));
        return parts is [var only] ? only : CheckHeight(new Choice(parts));
    }

    private PatternNode ReadSequence()
    {
        var parts = new List<PatternNode>();
        var followsRepeat = false;
        while (_reader.Rest is [not ('|' or ')'), ..])
        {
            if (ReadCounts() is not (var min, var max))
            {
                ReadAtom(parts);
                followsRepeat = false;
                continue;
            }

            if (followsRepeat)
                throw PatternReader.Invalid("invalid nested repetition operator");
            if (parts.Count == 0)
                throw PatternReader.Invalid("missing argument to repetition operator");
            parts[^1] = ReadRepeat(parts[^1], min, max);
            followsRepeat = true;
        }

        return parts is [var only] ? only : CheckHeight(new Sequence(parts));
    }

    /// <returns>The counts of a repetition; null if none follows.</returns>
    private (int Min, int? Max)? ReadCounts()
    {
        if (_reader.TrySkip("*"))
            return (0, null);
        if (_reader.TrySkip("+"))
            return (1, null);
        if (_reader.TrySkip("?"))
            return (0, 1);
        if (_reader.Rest[0] != '{' || Read(Count()) is not { } braces)
            return null;
        var counts = braces[1..^1].Split(',');
        var min = ParseCount(counts[0]);
        int? max = counts[^1] == "" ? null : ParseCount(counts[^1]);
        return max < min ? throw InvalidCount() : (min, max);
    }

    private PatternNode ReadRepeat(PatternNode body, int min, int? max)
    {
        var isLazy = _reader.TrySkip("?") != _flags.HasFlag(PatternFlags.Lazy);
        if (max == 0)
            return new Sequence([]);
        if (min == 1 && max == 1)
            return body;
        var repeat = new Repeat(body, min, max, isLazy);
        return repeat.Copies <= MaxCopies ? CheckHeight(repeat) : throw InvalidCount();
    }

    /// <summary>Adds one part, except that flags add none, and a quotation adds one for each character.</summary>
    private void ReadAtom(List<PatternNode> parts)
    {
        if (_reader.TrySkip("("))
        {
            if (ReadParentheses() is { } group)
                parts.Add(group);
        }
        else if (_reader.TrySkip(@"\Q"))
        {
            while (!_reader.Rest.IsEmpty && !_reader.TrySkip(@"\E"))
                parts.Add(new Character(_reader.SetOf(_reader.ReadCharacter(), IgnoresCase)));
        }
        else if (_reader.TrySkip("."))
        {
            parts.Add(new Character(_flags.HasFlag(PatternFlags.DotMatchesNewline) ? CharacterSet.All : _notNewline));
        }
        else
        {
            parts.Add(ReadAnchor() ?? (PatternNode)new Character(_reader.ReadSet(IgnoresCase)));
        }
    }

    private Anchor? ReadAnchor()
    {
        var isMultiline = _flags.HasFlag(PatternFlags.Multiline);
        var condition = _reader.Rest switch
        {
            ['^', ..] => isMultiline ? Anchors.LineStart : Anchors.TextStart,
            ['$', ..] => isMultiline ? Anchors.LineEnd : Anchors.TextEnd,
            ['\\', 'A', ..] => Anchors.TextStart,
            ['\\', 'z', ..] => Anchors.TextEnd,
            ['\\', 'b', ..] => Anchors.WordBoundary,
            ['\\', 'B', ..] => Anchors.NoWordBoundary,
            _ => Anchors.None,
        };
        if (condition == Anchors.None)
            return null;
        _reader.Skip(_reader.Rest[0] == '\\' ? 2 : 1);
        return new Anchor(condition);
    }

    /// <returns>Null if the parentheses only switch flags.</returns>
    private PatternNode? ReadParentheses()
    {
        var outerFlags = _flags;
        if (!_reader.TrySkip("?") || Read(GroupName()) is not null)
        {
            _groups++;
            var number = _groups;
            return CheckHeight(new Group(ReadBody(outerFlags), number));
        }

        var flags = Read(Flags()) ?? throw PatternReader.Invalid("invalid or unsupported Perl syntax");
        SwitchFlags(flags);
        return flags.EndsWith(':') ? ReadBody(outerFlags) : null;
    }

    private PatternNode ReadBody(PatternFlags outerFlags)
    {
        _depth++;
        if (_depth > MaxHeight)
            throw TooDeep();
        var body = ReadChoice();
        if (!_reader.TrySkip(")"))
            throw PatternReader.Invalid("missing closing )");
        _depth--;
        _flags = outerFlags;
        return body;
    }

    private void SwitchFlags(string letters)
    {
        var isOn = true;
        foreach (var letter in letters)
        {
            isOn &= letter != '-';
            var flag = letter switch
            {
                'i' => PatternFlags.IgnoreCase,
                'm' => PatternFlags.Multiline,
                's' => PatternFlags.DotMatchesNewline,
                'U' => PatternFlags.Lazy,
                _ => PatternFlags.None,
            };
            _flags = isOn ? _flags | flag : _flags & ~flag;
        }
    }

    /// <returns>The token; null if it doesn't follow.</returns>
    private string? Read(Regex token)
    {
        var matches = token.EnumerateMatches(_reader.Rest);
        if (!matches.MoveNext())
            return null;
        var text = _reader.Rest[..matches.Current.Length].ToString();
        _reader.Skip(text.Length);
        return text;
    }
}
