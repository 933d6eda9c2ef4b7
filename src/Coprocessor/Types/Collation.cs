namespace TiKvActors.Coprocessor.Types;

/// <summary>Decides which strings are equal, and how they are ordered. Thread-safe.</summary>
internal abstract class Collation
{
    private const int GbkBin = 87;
    private const int GbkChineseCi = 28;

    private static readonly Lazy<Collation> _unpadded = new(new ByteCollation());
    private static readonly Lazy<Collation> _padded = new(new ByteCollation { IsPadded = true });
    private static readonly Lazy<Collation> _general = new(SimpleCollation.CreateGeneral);
    private static readonly Lazy<Collation> _unicode = new(UnicodeCollation.Create0400);

    /// <summary>TiDB's collations by MySQL's numbers. Each loads its weights when it is first used.</summary>
    private static readonly Dictionary<int, (string Name, Lazy<Collation> Rules)> _all = new()
    {
        [63] = ("binary", new(new ByteCollation { IsBinary = true })),
        [46] = ("utf8mb4_bin", _padded),
        [45] = ("utf8mb4_general_ci", _general),
        [224] = ("utf8mb4_unicode_ci", _unicode),
        [309] = ("utf8mb4_0900_bin", _unpadded),
        [255] = ("utf8mb4_0900_ai_ci", new(UnicodeCollation.Create0900)),
        [83] = ("utf8_bin", _padded),
        [33] = ("utf8_general_ci", _general),
        [192] = ("utf8_unicode_ci", _unicode),
        [65] = ("ascii_bin", _padded),
        [47] = ("latin1_bin", _padded),
        [GbkBin] = ("gbk_bin", new(SimpleCollation.CreateGbkBin)),
        [GbkChineseCi] = ("gbk_chinese_ci", new(SimpleCollation.CreateGbkChinese)),
    };

    /// <summary>True if trailing spaces don't count.</summary>
    public bool IsPadded { get; init; }

    /// <summary>True if each byte is a character.</summary>
    public bool IsBinary { get; init; }

    public bool IgnoresCase { get; init; }

    /// <param name="id">
    /// The negated number. TiDB sends it positive if its collations are switched off, and then compares bytes.
    /// </param>
    /// <returns>Null if the collation is not supported.</returns>
    public static Collation? Find(int id) => id >= 0 ? _unpadded.Value : _all.GetValueOrDefault(-id).Rules?.Value;

    /// <exception cref="UnsupportedRequestException">The collation is not supported.</exception>
    public static Collation Of(int id) =>
        Find(id)
        ?? throw new UnsupportedRequestException(
            $"the store does not implement the collation {-id}: use one of "
                + string.Join(", ", _all.Values.Select(collation => collation.Name))
        );

    /// <summary>Returns whether a collation belongs to the character set gbk.</summary>
    public static bool IsGbk(int id) => Math.Abs((long)id) is GbkBin or GbkChineseCi;

    /// <summary>Compares two strings, without allocating memory.</summary>
    /// <remarks>
    /// TiDB and TiKV end the comparison at an invalid byte, so such a string would match every row. MySQL refuses it.
    /// Here it counts as U+FFFD.
    /// </remarks>
    public abstract int Compare(ReadOnlySpan<byte> a, ReadOnlySpan<byte> b);

    /// <summary>Returns bytes that are ordered as the strings are, and the same for equal strings.</summary>
    public abstract ReadOnlySpan<byte> KeyOf(ReadOnlySpan<byte> text);

    /// <summary>Returns whether <c>LIKE</c> takes two different characters as the same.</summary>
    public abstract bool AreEquivalent(int a, int b);

    /// <summary>Removes the first character from a string that isn't empty, and returns it.</summary>
    public int Take(ref ReadOnlySpan<byte> text)
    {
        var first = text[0];
        if (!IsBinary && first >= 0x80)
            return Utf8Text.Take(ref text);
        text = text[1..];
        return first;
    }

    /// <summary>Removes the characters with which both strings begin.</summary>
    protected static void SkipCommonPrefix(ref ReadOnlySpan<byte> a, ref ReadOnlySpan<byte> b)
    {
        var length = a.CommonPrefixLength(b);
        while (length > 0 && (IsInsideCharacter(a, length) || IsInsideCharacter(b, length)))
            length--;
        a = a[length..];
        b = b[length..];
    }

    // TiDB and TiKV trim where MySQL pads, so only MySQL sorts 'a\t' before 'a'.
    protected ReadOnlySpan<byte> Trim(ReadOnlySpan<byte> text) => IsPadded ? text.TrimEnd((byte)' ') : text;

    private static bool IsInsideCharacter(ReadOnlySpan<byte> text, int offset) =>
        offset < text.Length && text[offset] >> 6 == 0b10;
}
