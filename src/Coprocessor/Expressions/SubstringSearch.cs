using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>
/// Finds a string in linear time. .NET's vectorized search may compare the whole pattern at each position, so a long
/// pattern uses the algorithm of Knuth, Morris and Pratt ("Fast Pattern Matching in Strings", 1977).
/// </summary>
internal readonly ref struct SubstringSearch
{
    private const int MaxShortBytes = 64;

    private readonly ReadOnlySpan<byte> _pattern;

    /// <summary>For each prefix, the length of its longest proper prefix that is also its suffix.</summary>
    private readonly int[] _borders = [];

    public SubstringSearch(ReadOnlySpan<byte> pattern, EvalContext context)
    {
        _pattern = pattern;
        if (pattern.Length <= MaxShortBytes)
            return;
        context.Allocate((long)sizeof(int) * pattern.Length);
        _borders = new int[pattern.Length];
        for (var i = 1; i < pattern.Length; i++)
            _borders[i] = Advance(_borders[i - 1], pattern[i]);
    }

    /// <returns>The offset of the first occurrence; -1 if none.</returns>
    public int IndexIn(ReadOnlySpan<byte> text)
    {
        if (_pattern.Length <= MaxShortBytes)
            return text.IndexOf(_pattern);
        var matched = 0;
        for (var i = 0; i < text.Length; i++)
        {
            matched = Advance(matched, text[i]);
            if (matched == _pattern.Length)
                return i + 1 - matched;
        }

        return -1;
    }

    /// <summary>Returns the length of the matched prefix after one more byte.</summary>
    private int Advance(int matched, byte next)
    {
        while (matched > 0 && _pattern[matched] != next)
            matched = _borders[matched - 1];
        return _pattern[matched] == next ? matched + 1 : 0;
    }
}
