using System.Text;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Patterns;

/// <summary>
/// Reads the characters, escapes and classes of a pattern, and charges the sets that it builds to the request's budget.
/// </summary>
internal sealed class PatternReader(string pattern, EvalContext context)
{
    /// <summary>The memory of one range of a set, with the copies that sorting and merging make.</summary>
    private const int RangeBytes = 64;

    private int _position;

    public ReadOnlySpan<char> Rest => pattern.AsSpan(_position);

    public static SqlException Invalid(string problem) =>
        new(SqlErrorCode.Regexp, $"Got error '{problem}' from regexp");

    public void Skip(int count) => _position += count;

    public bool TrySkip(string text)
    {
        var isNext = Rest.StartsWith(text);
        if (isNext)
            Skip(text.Length);
        return isNext;
    }

    /// <summary>Reads one character without giving it a meaning. The pattern must not be at its end.</summary>
    public int ReadCharacter()
    {
        var character = Rune.GetRuneAt(pattern, _position);
        Skip(character.Utf16SequenceLength);
        return character.Value;
    }

    /// <summary>Reads a string and the delimiter after it.</summary>
    /// <returns>The text; null if there is no such delimiter, and nothing was read.</returns>
    public string? ReadUntil(string delimiter)
    {
        var length = Rest.IndexOf(delimiter);
        context.Spend(length < 0 ? Rest.Length : length);
        if (length < 0)
            return null;
        var text = Rest[..length].ToString();
        Skip(length + delimiter.Length);
        return text;
    }

    /// <summary>Reads a character, an escape or a class in brackets.</summary>
    public CharacterSet ReadSet(bool ignoresCase)
    {
        if (TrySkip("["))
            return ReadBrackets(ignoresCase);
        return ReadEscapedClass(ignoresCase) ?? SetOf(ReadLiteral(), ignoresCase);
    }

    public CharacterSet SetOf(int character, bool ignoresCase) =>
        Adjust(new CharacterSet(new CharacterRange(character, character)), ignoresCase, isNegated: false);

    /// <summary>Adds the other cases first, so that a negated set lacks all cases of its letters.</summary>
    private CharacterSet Adjust(CharacterSet set, bool ignoresCase, bool isNegated)
    {
        context.Allocate(RangeBytes * (long)set.Ranges.Length);
        if (ignoresCase)
        {
            var ranges = CaseFolding.WithOtherCases(set);
            context.Allocate(RangeBytes * (long)ranges.Length);
            set = new CharacterSet(ranges);
        }

        return isNegated ? set.Negate() : set;
    }

    private CharacterSet ReadBrackets(bool ignoresCase)
    {
        var isNegated = TrySkip("^");
        var ranges = new List<CharacterRange>();
        // A bracket at the beginning is a member.
        do
        {
            var members = ReadPosixClass(ignoresCase) ?? ReadEscapedClass(ignoresCase) ?? ReadRange(ignoresCase);
            ranges.AddRange(members.Ranges);
        } while (!TrySkip("]"));
        return Adjust(new CharacterSet([.. ranges]), ignoresCase: false, isNegated);
    }

    private CharacterSet ReadRange(bool ignoresCase)
    {
        if (Rest.IsEmpty)
            throw Invalid("missing closing ]");
        var first = ReadLiteral();
        var last = first;
        if (Rest is ['-', not ']', ..])
        {
            Skip(1);
            last = ReadLiteral();
        }

        if (last < first)
            throw Invalid("invalid character class range");
        return Adjust(new CharacterSet(new CharacterRange(first, last)), ignoresCase, isNegated: false);
    }

    /// <summary>Reads a class such as <c>[:alpha:]</c>, if one follows.</summary>
    private CharacterSet? ReadPosixClass(bool ignoresCase)
    {
        var start = _position;
        if (!TrySkip("[:") || ReadUntil(":]") is not { } name)
        {
            _position = start;
            return null;
        }

        var isNegated = name.StartsWith('^');
        var set = CharacterClasses.FindPosix(isNegated ? name[1..] : name);
        return Adjust(set ?? throw Invalid("unknown POSIX class"), ignoresCase, isNegated);
    }

    /// <summary>Reads a class such as <c>\d</c> or <c>\p{Lu}</c>, if one follows.</summary>
    private CharacterSet? ReadEscapedClass(bool ignoresCase)
    {
        if (Rest is not ['\\', var letter, ..])
            return null;
        var isNegated = char.IsAsciiLetterUpper(letter);
        if (CharacterClasses.FindPerl(letter) is { } perl)
        {
            Skip(2);
            return Adjust(perl, ignoresCase, isNegated);
        }

        if (!TrySkip(@"\p") && !TrySkip(@"\P"))
            return null;
        if (Rest.IsEmpty)
            throw Invalid("missing name of a Unicode class");
        var name = TrySkip("{") ? ReadUntil("}") : char.ConvertFromUtf32(ReadCharacter());
        if (name is null)
            throw Invalid("missing closing }");
        if (name.StartsWith('^'))
            return Adjust(UnicodeClasses.Of(name[1..]), ignoresCase, !isNegated);
        return Adjust(UnicodeClasses.Of(name), ignoresCase, isNegated);
    }

    /// <summary>Reads a character, or an escape that represents one.</summary>
    private int ReadLiteral()
    {
        if (!TrySkip(@"\"))
            return ReadCharacter();
        if (Rest.IsEmpty)
            throw Invalid("trailing backslash at end of expression");
        // Any other single digit would refer back to a group, which the syntax doesn't allow.
        if (Rest is ['0', ..] or [>= '1' and <= '7', >= '0' and <= '7', ..])
            return ReadOctal();
        var letter = ReadCharacter();
        return letter switch
        {
            'x' => ReadHexadecimal(),
            'a' => '\a',
            'f' => '\f',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\v',
            < 0x80 when !char.IsAsciiLetterOrDigit((char)letter) => letter,
            _ => throw InvalidEscape(),
        };
    }

    private int ReadOctal()
    {
        var value = 0;
        for (var i = 0; i < 3 && Rest is [>= '0' and <= '7', ..]; i++)
            value = value * 8 + ReadCharacter() - '0';
        return value;
    }

    private int ReadHexadecimal()
    {
        string? digits = null;
        if (TrySkip("{"))
        {
            digits = ReadUntil("}");
        }
        else if (Rest.Length >= 2)
        {
            digits = Rest[..2].ToString();
            Skip(2);
        }

        if (string.IsNullOrEmpty(digits) || !digits.All(char.IsAsciiHexDigit) || digits.TrimStart('0').Length > 6)
            throw InvalidEscape();
        var value = Convert.ToInt32(digits, 16);
        return value <= CharacterSet.MaxCharacter ? value : throw InvalidEscape();
    }

    private static SqlException InvalidEscape() => Invalid("invalid escape sequence");
}
