using System.Buffers;

namespace TiKvActors.Coprocessor.Types;

/// <summary>
/// A collation in which each character has exactly one weight. All characters beyond U+FFFF weigh as much as U+FFFD.
/// </summary>
internal sealed class SimpleCollation : Collation
{
    private readonly ushort[] _weights = new ushort[char.MaxValue + 1];

    private SimpleCollation(Func<int, int> weightOf)
    {
        IsPadded = true;
        for (var character = 0; character < _weights.Length; character++)
            _weights[character] = (ushort)weightOf(character);
    }

    public static SimpleCollation CreateGeneral() => new(GeneralCiWeights.Of) { IgnoresCase = true };

    /// <summary>Creates <c>gbk_bin</c>. TiDB stores its text as UTF-8, but orders it by its bytes in GBK.</summary>
    public static SimpleCollation CreateGbkBin() => new(character => Gbk.CodeOf(character) ?? '?');

    public static SimpleCollation CreateGbkChinese()
    {
        var table = CollationWeightTable.Load("gbk_chinese_ci");
        // Only TiDB takes these two as equal.
        table['\\'] = table['['];
        return new(character => (ushort)table[character]) { IgnoresCase = true };
    }

    public override int Compare(ReadOnlySpan<byte> a, ReadOnlySpan<byte> b)
    {
        a = Trim(a);
        b = Trim(b);
        SkipCommonPrefix(ref a, ref b);
        while (!a.IsEmpty && !b.IsEmpty)
        {
            var order = WeightOf(Take(ref a)) - WeightOf(Take(ref b));
            if (order != 0)
                return order;
        }

        return a.Length - b.Length;
    }

    public override ReadOnlySpan<byte> KeyOf(ReadOnlySpan<byte> text)
    {
        text = Trim(text);
        var key = new ArrayBufferWriter<byte>();
        while (!text.IsEmpty)
            key.WriteBigEndian(WeightOf(Take(ref text)), sizeof(ushort));
        return key.WrittenSpan;
    }

    public override bool AreEquivalent(int a, int b) => IgnoresCase && WeightOf(a) == WeightOf(b);

    private int WeightOf(int character) => _weights[character > char.MaxValue ? Utf8Text.Replacement : character];
}
