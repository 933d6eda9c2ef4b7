namespace TiKvActors.Client.Tables;

/// <summary>
/// Chooses how many records to load at once through an index. Entries don't have the sizes of their records, so each
/// batch follows from the one before.
/// </summary>
internal static class RecordBatches
{
    public const int FirstCount = 32;
    private const int MaxCount = 256;
    private const int TargetBytes = 4 << 20;

    /// <summary>Returns the number of records in the batch that follows these.</summary>
    public static int CountAfter(List<Row> rows)
    {
        var largest = rows.Select(row => row.Value.Length).Append(1).Max();
        return Math.Clamp(TargetBytes / largest, 1, MaxCount);
    }
}
