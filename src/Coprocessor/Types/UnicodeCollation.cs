using System.Buffers;

namespace TiKvActors.Coprocessor.Types;

/// <summary>
/// A collation by the primary weights of the Unicode Collation Algorithm, which ignore case and accents. A character
/// has up to eight weights: 'ß' has those of "ss", and a combining accent has none. Its neighbours don't matter.
/// </summary>
internal sealed class UnicodeCollation : Collation
{
    /// <summary>The first weight of the first 32,768 code points that Unicode has not assigned.</summary>
    private const int UnassignedWeight = 0xFBC0;

    private readonly UInt128[] _table;
    private readonly bool _is0400;

    private UnicodeCollation(string name, bool is0400)
    {
        _table = CollationWeightTable.Load(name);
        _is0400 = is0400;
        IgnoresCase = true;
    }

    public static UnicodeCollation Create0400() => new("utf8mb4_unicode_ci", is0400: true) { IsPadded = true };

    public static UnicodeCollation Create0900() => new("utf8mb4_0900_ai_ci", is0400: false);

    public override int Compare(ReadOnlySpan<byte> a, ReadOnlySpan<byte> b)
    {
        a = Trim(a);
        b = Trim(b);
        SkipCommonPrefix(ref a, ref b);

        // A printable character of ASCII has exactly one weight.
        var next = 0;
        for (; next < a.Length && next < b.Length && IsPrintable(a[next]) && IsPrintable(b[next]); next++)
        {
            var order = (ushort)_table[a[next]] - (ushort)_table[b[next]];
            if (order != 0)
                return order;
        }

        return CompareWeights(a[next..], b[next..]);
    }

    public override ReadOnlySpan<byte> KeyOf(ReadOnlySpan<byte> text)
    {
        var key = new ArrayBufferWriter<byte>();
        var reader = new WeightReader(this, Trim(text));
        for (var weight = reader.Next(); weight != 0; weight = reader.Next())
            key.WriteBigEndian(weight, sizeof(ushort));
        return key.WrittenSpan;
    }

    public override bool AreEquivalent(int a, int b)
    {
        if (_is0400 && Math.Max(a, b) >= _table.Length)
            return false;
        return WeightsOf(a) == WeightsOf(b);
    }

    private static bool IsPrintable(byte character) => character is >= (byte)' ' and <= (byte)'~';

    private int CompareWeights(ReadOnlySpan<byte> a, ReadOnlySpan<byte> b)
    {
        var left = new WeightReader(this, a);
        var right = new WeightReader(this, b);
        while (true)
        {
            var weight = left.Next();
            var order = weight - right.Next();
            if (order != 0 || weight == 0)
                return order;
        }
    }

    /// <summary>Returns the weights of a character, packed as in <see cref="CollationWeightTable"/>.</summary>
    private UInt128 WeightsOf(int character)
    {
        if (character < _table.Length)
            return _table[character];
        if (_is0400)
            return Utf8Text.Replacement;
        // TiDB treats all characters beyond the table as unassigned. MySQL knows some of them.
        var first = UnassignedWeight + (character >> 15);
        var second = 0x8000 | (character & 0x7FFF);
        return (uint)(second << CollationWeightTable.WeightBits | first);
    }

    private ref struct WeightReader(UnicodeCollation collation, ReadOnlySpan<byte> text)
    {
        private ReadOnlySpan<byte> _rest = text;
        private UInt128 _pending;

        /// <summary>Returns the next weight, or 0 at the end of the text.</summary>
        public int Next()
        {
            while (_pending == 0 && !_rest.IsEmpty)
                _pending = collation.WeightsOf(collation.Take(ref _rest));
            var weight = (ushort)_pending;
            _pending >>= CollationWeightTable.WeightBits;
            return weight;
        }
    }
}
