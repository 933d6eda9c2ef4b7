namespace TiKvActors.Coprocessor.Types;

/// <summary>A collation that compares the stored bytes.</summary>
internal sealed class ByteCollation : Collation
{
    public override int Compare(ReadOnlySpan<byte> a, ReadOnlySpan<byte> b) => Trim(a).SequenceCompareTo(Trim(b));

    public override ReadOnlySpan<byte> KeyOf(ReadOnlySpan<byte> text) => Trim(text);

    public override bool AreEquivalent(int a, int b) => false;
}
