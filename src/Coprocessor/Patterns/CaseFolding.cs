using System.Text;

namespace TiKvActors.Coprocessor.Patterns;

/// <summary>
/// Unicode's simple case folding, by which <c>k</c> equals <c>K</c> and the Kelvin sign. In MySQL, <c>ß</c> also equals
/// <c>ss</c>; in TiDB and TiKV it doesn't.
/// </summary>
internal static class CaseFolding
{
    /// <summary>No character beyond this has a case.</summary>
    private const int LastLetter = 0x1FFFF;

    /// <summary>All cases of each character that has several.</summary>
    private static readonly Dictionary<int, int[]> _cases = ListCases();

    private static readonly int[] _letters = [.. _cases.Keys.Order()];

    /// <summary>Returns the ranges of a set, and those of all other cases of its letters. They can overlap.</summary>
    public static CharacterRange[] WithOtherCases(CharacterSet set)
    {
        List<CharacterRange> ranges = [.. set.Ranges];
        foreach (var (first, last) in set.Ranges)
        {
            var found = Array.BinarySearch(_letters, first);
            for (var i = found < 0 ? ~found : found; i < _letters.Length && _letters[i] <= last; i++)
            {
                foreach (var other in _cases[_letters[i]])
                    ranges.Add(new CharacterRange(other, other));
            }
        }

        return [.. ranges];
    }

    private static Dictionary<int, int[]> ListCases() =>
        Enumerable
            .Range(0, LastLetter + 1)
            .Where(character => Rune.IsValid(character) && !UnicodeClasses.IsTooNew(character))
            .Where(character => Fold(character) != character)
            .GroupBy(Fold, (folded, others) => (int[])[folded, .. others])
            .Where(cases => !UnicodeClasses.IsTooNew(cases[0]))
            .SelectMany(cases => cases, (cases, character) => (character, cases))
            .ToDictionary();

    // .NET's invariant culture omits the mapping of the long s to ASCII.
    private static int Fold(int character) =>
        character == 'ſ' ? 's' : Rune.ToLowerInvariant(Rune.ToUpperInvariant(new Rune(character))).Value;
}
