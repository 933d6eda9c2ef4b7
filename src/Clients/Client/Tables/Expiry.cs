namespace TiKvActors.Client.Tables;

/// <summary>Tells which records of a table have expired in one snapshot.</summary>
/// <param name="Index">The declaration that applies.</param>
/// <param name="Now">The cluster's wall-clock time at the snapshot, in UTC.</param>
internal sealed record Expiry(IndexSchema Index, DateTime Now)
{
    public TupleRange Expired => new() { Before = Now };

    public bool Covers(Row? row) =>
        row is not null && Index.ValuesOf(row) is [var time] && time.Get<long>(0) < Now.Ticks;

    /// <summary>Refuses a time that may be local or UTC, unless it means never, or the record has it already.</summary>
    /// <param name="old">The record that the row replaces; null if none.</param>
    /// <exception cref="InvalidRequestException">The write sets or changes such a time.</exception>
    public void CheckTime(Row row, Row? old)
    {
        if (Index.TimeOf(row) is not { Kind: DateTimeKind.Unspecified } time || time.Year == DateTime.MaxValue.Year)
            return;
        if (old is not null && Index.ValuesOf(old).SequenceEqual(Index.ValuesOf(row)))
            return;
        throw new InvalidRequestException(
            $"record {row.Key} of table {Index.Table.Name} expires at {time:s}, which may be local time or UTC, "
                + "because its Kind is Unspecified: compute it from DateTime.UtcNow, call DateTime.SpecifyKind, "
                + "or use a DateTimeOffset"
        );
    }
}
