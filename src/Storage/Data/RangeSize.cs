namespace TiKvActors.Storage.Data;

/// <summary>The size of the rows in a range of keys, over all column families.</summary>
/// <param name="Bytes">The size of keys and values, uncompressed.</param>
/// <param name="Rows">The number of rows. A transactional key has a row for each version.</param>
internal readonly record struct RangeSize(long Bytes, long Rows)
{
    public static RangeSize operator +(RangeSize left, RangeSize right) =>
        new(left.Bytes + right.Bytes, left.Rows + right.Rows);

    public static RangeSize operator -(RangeSize left, RangeSize right) =>
        new(left.Bytes - right.Bytes, left.Rows - right.Rows);
}
