using TiKvActors.Coprocessor.Patterns;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>
/// The functions of regular expressions. A search from a position sees only the text from there on, so <c>^</c> matches
/// at that position in TiDB and TiKV.
/// </summary>
internal sealed class RegexpFunctions
{
    /// <summary>The groups that a replacement can refer to: the whole match, and nine more.</summary>
    private const int ReplacementGroups = 10;

    /// <summary>The work of finding and copying one match, besides its steps.</summary>
    private const int MatchWork = 8;

    private readonly EvalContext _context;
    private readonly Evaluator[] _arguments;
    private readonly PatternFlags _collationFlags;
    private readonly int _groups;

    /// <summary>A value for each parameter, which stands in for an argument that is omitted.</summary>
    private readonly Datum[] _defaults;

    /// <summary>The pattern of the last row. A constant pattern is therefore compiled only once.</summary>
    private (byte[] Text, PatternFlags Flags, PatternMatcher Matcher)? _last;

    /// <param name="groups">The number of groups whose positions the function needs, including the whole match.</param>
    /// <param name="strings">The number of strings that the function begins with.</param>
    /// <param name="defaults">The defaults of the integers that can follow. After them come the flags.</param>
    private RegexpFunctions(FunctionCall call, int groups, int strings, params long[] defaults)
    {
        _context = call.EvalContext;
        _groups = groups;
        // TiDB goes by the collation's name, even if its collations are switched off.
        var id = call.Type.CollationId;
        var ignoresCase = Collation.Find(id > 0 ? -id : id) is { IgnoresCase: true };
        _collationFlags = ignoresCase ? PatternFlags.IgnoreCase : PatternFlags.None;
        _defaults = [.. Enumerable.Repeat<Datum>("", strings), .. defaults.Select(value => (Datum)value), ""];
        if (call.Arguments.Length < strings || call.Arguments.Length > _defaults.Length)
            throw UnsupportedRequestException.Malformed(
                "a function of regular expressions has too few or too many arguments"
            );
        _arguments = [.. call.Arguments.Select((_, i) => call.Argument(i, _defaults[i].Kind))];
    }

    public static void AddTo(FunctionRegistry table)
    {
        table.Add("RegexpLikeSig", call => new RegexpFunctions(call, groups: 0, strings: 2).Like);
        table.Add("RegexpSubstrSig", call => new RegexpFunctions(call, groups: 1, strings: 2, 1, 1).Substring);
        table.Add("RegexpInStrSig", call => new RegexpFunctions(call, groups: 1, strings: 2, 1, 1, 0).Position);
        table.Add("RegexpReplaceSig", call => new RegexpFunctions(call, ReplacementGroups, strings: 3, 1, 0).Replace);
    }

    /// <summary>Returns the number of bytes before a position, which counts characters from 1.</summary>
    private static int OffsetOf(ReadOnlySpan<byte> text, long position)
    {
        if (position == 1)
            return 0;
        if (position < 1 || position > Utf8Text.Count(text))
            throw OutOfBounds();
        // TiDB takes the length of each character from its first byte, even if the text is invalid.
        var offset = 0;
        for (var skipped = 1; skipped < position; skipped++)
        {
            if (offset >= text.Length)
                throw OutOfBounds();
            offset += Math.Max(1, (int)byte.LeadingZeroCount((byte)~text[offset]));
        }

        return offset <= text.Length ? offset : throw OutOfBounds();

        static SqlException OutOfBounds() => PatternReader.Invalid("Index out of bounds in regular expression search");
    }

    /// <summary>Takes a string, a pattern and flags.</summary>
    private Datum Like(Datum[] row) =>
        Evaluate(row) is { } values ? Compile(values).IsMatch(values[0].Bytes) : Datum.Null;

    /// <summary>Takes a string, a pattern, a position, an occurrence and flags.</summary>
    private Datum Substring(Datum[] row)
    {
        if (Evaluate(row) is not { } values)
            return Datum.Null;
        var text = TextFrom(values[0].Memory, values[2].Bits);
        return FindOccurrence(Compile(values), text, values[3].Bits) is { } match ? text[match] : Datum.Null;
    }

    /// <summary>
    /// Takes a string, a pattern, a position, an occurrence, 0 for the start or 1 for the end, and flags.
    /// </summary>
    private Datum Position(Datum[] row)
    {
        if (Evaluate(row) is not { } values)
            return Datum.Null;
        var position = values[2].Bits;
        var text = TextFrom(values[0].Memory, position);
        var side = values[4].Bits;
        if (side is not (0 or 1))
            throw PatternReader.Invalid("Incorrect arguments to regexp_instr: return_option must be 1 or 0");
        if (FindOccurrence(Compile(values), text, values[3].Bits) is not { } match)
            return 0;
        return position + Utf8Text.Count(text.Span[..(side == 0 ? match.Start : match.End)]);
    }

    /// <summary>Takes a string, a pattern, a replacement, a position, an occurrence or 0 for all, and flags.</summary>
    private Datum Replace(Datum[] row)
    {
        if (Evaluate(row) is not { } values)
            return Datum.Null;
        var text = TextFrom(values[0].Memory, values[3].Bits);
        var occurrence = values[4].Bits;
        var matcher = Compile(values);
        var matches = matcher.FindAll(text);
        if (occurrence != 0)
            matches = matches.Skip(IndexOf(occurrence)).Take(1);
        var output = new ValueBuilder(values[0].Bytes.Length, _context);
        output.Write(values[0].Bytes[..^text.Length]);
        var copied = Index.Start;
        foreach (var match in matches)
        {
            output.Write(text.Span[copied..match.Start]);
            WriteReplacement(output, values[2].Bytes, text.Span, matcher);
            copied = match.End;
        }

        output.Write(text.Span[copied..]);
        return output.Value;
    }

    private void WriteReplacement(
        ValueBuilder output,
        ReadOnlySpan<byte> replacement,
        ReadOnlySpan<byte> text,
        PatternMatcher matcher
    )
    {
        _context.Spend(MatchWork + 2L * replacement.Length);
        for (var i = 0; i < replacement.Length; i++)
        {
            if (replacement[i] != '\\')
            {
                output.Write(replacement[i]);
                continue;
            }

            i++;
            if (i == replacement.Length)
                return;
            if (!char.IsAsciiDigit((char)replacement[i]))
            {
                output.Write(replacement[i]);
                continue;
            }

            // TiDB and TiKV also fail for a group that took no part in the match. MySQL inserts nothing.
            var group = matcher.FindGroup(replacement[i] - '0')
                ?? throw PatternReader.Invalid("Substitution number is out of range");
            output.Write(text[group]);
        }
    }

    /// <returns>The values of all parameters; null if one is NULL.</returns>
    private Datum[]? Evaluate(Datum[] row)
    {
        Datum[] values = [.. _defaults];
        for (var i = 0; i < _arguments.Length; i++)
        {
            values[i] = _arguments[i](row);
            if (values[i].IsNull)
                return null;
        }

        return values;
    }

    private ReadOnlyMemory<byte> TextFrom(ReadOnlyMemory<byte> text, long position)
    {
        _context.Spend(text.Length);
        return text[OffsetOf(text.Span, position)..];
    }

    private static Range? FindOccurrence(PatternMatcher matcher, ReadOnlyMemory<byte> text, long occurrence) =>
        matcher.FindAll(text).Cast<Range?>().ElementAtOrDefault(IndexOf(occurrence));

    private static int IndexOf(long occurrence) => int.CreateSaturating(Math.Max(occurrence, 1) - 1);

    private PatternMatcher Compile(Datum[] values)
    {
        var text = values[1].Bytes;
        if (text.IsEmpty)
            throw PatternReader.Invalid("Empty pattern is invalid");
        var flags = ReadFlags(values[^1].Bytes);
        if (_last is { } last && last.Flags == flags && text.SequenceEqual(last.Text))
            return last.Matcher;
        var mark = _context.Budget.Bytes;
        var matcher = new PatternMatcher(new PatternProgram(text, flags, _groups, _context), _context);
        _context.Budget.ReleaseSince(mark);
        if (_last is { } replaced)
            _context.Budget.Keep(-(replaced.Text.Length + replaced.Matcher.MemoryBytes));
        _context.Budget.Keep(text.Length + matcher.MemoryBytes);
        _last = (text.ToArray(), flags, matcher);
        return matcher;
    }

    private PatternFlags ReadFlags(ReadOnlySpan<byte> letters)
    {
        _context.Spend(letters.Length);
        var flags = _collationFlags;
        foreach (var letter in letters)
        {
            flags = (char)letter switch
            {
                'c' => flags & ~PatternFlags.IgnoreCase,
                'i' => flags | PatternFlags.IgnoreCase,
                'm' => flags | PatternFlags.Multiline,
                's' => flags | PatternFlags.DotMatchesNewline,
                _ => throw PatternReader.Invalid("Invalid match type"),
            };
        }

        return flags;
    }
}
