namespace TiKvActors.Coprocessor.Patterns;

/// <summary>The code points from one to another, both included.</summary>
internal readonly record struct CharacterRange(int First, int Last);

/// <summary>An immutable set of code points.</summary>
internal sealed class CharacterSet
{
    public const int MaxCharacter = 0x10FFFF;

    public const int AsciiCount = 0x80;

    /// <summary>Sorted, and with gaps between them.</summary>
    private readonly CharacterRange[] _ranges;

    /// <param name="ranges">They may overlap, and come in any order.</param>
    public CharacterSet(params ReadOnlySpan<CharacterRange> ranges)
    {
        var sorted = ranges.ToArray();
        Array.Sort(sorted, (a, b) => a.First - b.First);
        var count = 0;
        foreach (var range in sorted)
        {
            if (count > 0 && range.First <= sorted[count - 1].Last + 1)
                sorted[count - 1] = sorted[count - 1] with { Last = Math.Max(sorted[count - 1].Last, range.Last) };
            else
                sorted[count++] = range;
        }

        _ranges = sorted[..count];
        foreach (var (first, last) in _ranges)
        {
            if (first < AsciiCount)
                Ascii |= (UInt128.MaxValue << first) & (UInt128.MaxValue >> Math.Max(0, AsciiCount - 1 - last));
        }
    }

    public static CharacterSet All { get; } = new(new CharacterRange(0, MaxCharacter));

    public ReadOnlySpan<CharacterRange> Ranges => _ranges;

    /// <summary>A bit for each character of ASCII, which saves the search for most strings.</summary>
    public UInt128 Ascii { get; }

    /// <summary>Reads hexadecimal code points and ranges, such as <c>30-39 5F</c>.</summary>
    public static CharacterSet Parse(string text)
    {
        var ranges = text.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries)
            .Select(range => Array.ConvertAll(range.Split('-'), digits => Convert.ToInt32(digits, 16)))
            .Select(bounds => new CharacterRange(bounds[0], bounds[^1]));
        return new CharacterSet([.. ranges]);
    }

    public bool Contains(int character)
    {
        if (character < AsciiCount)
            return ((ulong)(Ascii >> character) & 1) != 0;
        var low = 0;
        var high = _ranges.Length - 1;
        while (low <= high)
        {
            var middle = (low + high) / 2;
            if (character < _ranges[middle].First)
                high = middle - 1;
            else if (character > _ranges[middle].Last)
                low = middle + 1;
            else
                return true;
        }

        return false;
    }

    public CharacterSet Negate()
    {
        var gaps = new List<CharacterRange>();
        var next = 0;
        foreach (var (first, last) in _ranges)
        {
            if (first > next)
                gaps.Add(new CharacterRange(next, first - 1));
            next = last + 1;
        }

        if (next <= MaxCharacter)
            gaps.Add(new CharacterRange(next, MaxCharacter));
        return new CharacterSet([.. gaps]);
    }
}
