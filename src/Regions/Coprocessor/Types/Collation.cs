namespace TiKvActors.Regions.Coprocessor.Types;

/// <summary>Decides which strings are equal, and how they are ordered.</summary>
/// <param name="IsPadded">True if trailing spaces don't count.</param>
/// <param name="IsGeneral">
/// True if characters are compared by their <see cref="GeneralWeights"/>, and not by their bytes.
/// </param>
/// <param name="IsBinary">True if each byte is a character.</param>
internal sealed record Collation(bool IsPadded = false, bool IsGeneral = false, bool IsBinary = false)
{
    private static readonly Collation _unpadded = new();
    private static readonly Collation _padded = new(IsPadded: true);
    private static readonly Collation _general = new(IsPadded: true, IsGeneral: true);

    /// <summary>TiDB's collations by MySQL's numbers.</summary>
    private static readonly Dictionary<int, (string Name, Collation? Rules)> _all = new()
    {
        [63] = ("binary", new Collation(IsBinary: true)),
        [46] = ("utf8mb4_bin", _padded),
        [45] = ("utf8mb4_general_ci", _general),
        [309] = ("utf8mb4_0900_bin", _unpadded),
        [83] = ("utf8_bin", _padded),
        [33] = ("utf8_general_ci", _general),
        [65] = ("ascii_bin", _padded),
        [47] = ("latin1_bin", _padded),
        [224] = ("utf8mb4_unicode_ci", null),
        [255] = ("utf8mb4_0900_ai_ci", null),
        [192] = ("utf8_unicode_ci", null),
        [87] = ("gbk_bin", null),
        [28] = ("gbk_chinese_ci", null),
    };

    /// <param name="id">
    /// The negated number. TiDB sends it positive if its collations are switched off, and then compares bytes.
    /// </param>
    /// <returns>Null if the collation is not supported.</returns>
    public static Collation? Find(int id) => id >= 0 ? _unpadded : _all.GetValueOrDefault(-id).Rules;

    /// <exception cref="RefusalException">The collation is not supported.</exception>
    public static Collation Of(int id) =>
        Find(id)
        ?? throw new RefusalException(
            $"the store does not implement the collation {_all.GetValueOrDefault(-id).Name ?? $"{-id}"}: use one of "
                + $"{string.Join(", ", _all.Values.Where(c => c.Rules is not null).Select(c => c.Name))}; "
                + $"or {RefusalException.UseScansOnly}"
        );

    public int Compare(ReadOnlySpan<byte> a, ReadOnlySpan<byte> b)
    {
        a = Trim(a);
        b = Trim(b);
        while (IsGeneral && !a.IsEmpty && !b.IsEmpty)
        {
            // TiDB and TiKV end the comparison at an invalid byte, so such a text would match every row. MySQL refuses
            // it.
            var order = WeightOf(Take(ref a)) - WeightOf(Take(ref b));
            if (order != 0)
                return order;
        }

        return a.SequenceCompareTo(b);
    }

    /// <summary>Returns bytes that are the same for equal strings.</summary>
    public ReadOnlySpan<byte> KeyOf(ReadOnlySpan<byte> text) =>
        IsGeneral ? Utf8Text.Map(Trim(text), rune => new(GeneralWeights.Of(rune.Value))).Span : Trim(text);

    /// <summary>Removes the first character from a text that isn't empty, and returns it.</summary>
    public int Take(ref ReadOnlySpan<byte> text)
    {
        var first = text[0];
        if (!IsBinary && first >= 0x80)
            return Utf8Text.Take(ref text);
        text = text[1..];
        return first;
    }

    public int WeightOf(int character) => IsGeneral ? GeneralWeights.Of(character) : character;

    // TiDB and TiKV trim where MySQL pads, so only MySQL sorts 'a\t' before 'a'.
    private ReadOnlySpan<byte> Trim(ReadOnlySpan<byte> text) => IsPadded ? text.TrimEnd((byte)' ') : text;
}
