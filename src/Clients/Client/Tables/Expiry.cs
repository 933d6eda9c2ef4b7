namespace TiKvActors.Client.Tables;

/// <summary>Tells which records of a table have expired in one snapshot.</summary>
/// <param name="Index">The declaration that applies.</param>
/// <param name="Now">The cluster's wall-clock time at the snapshot, in UTC.</param>
internal sealed record Expiry(IndexSchema Index, DateTime Now)
{
    public TupleRange Expired => new() { Before = Now };

    public bool Covers(Row? row) =>
        row is not null && Index.ValuesOf(row) is [var time] && time.Get<long>(0) < Now.Ticks;
}
