using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Client.Tables;

namespace TiKvActors.WebConsole.Cluster;

/// <summary>
/// The records of a table that have expired, but are not deleted yet. Only the program knows a record's time, so they
/// are found in the expiry's index.
/// </summary>
internal sealed class ExpiredRecords(HashSet<ByteString> keys, bool isComplete)
{
    private const int MaxEntries = 10_000;

    public static async Task<ExpiredRecords> ReadAsync(
        ConsoleRequest request,
        string? keyspace,
        string table,
        TableDefinition definition
    )
    {
        var index = StoredIndex
            .AllOf(table, definition)
            .Find(i => i.Definition is { IsExpiry: true, IsComplete: true });
        if (index is null)
            return new([], isComplete: true);
        var now = DateTimeOffset.FromUnixTimeMilliseconds(request.Report.TimeMillis);
        TikvBytes end = index.Section.KeyOf(new TupleKey(now.UtcTicks));
        var (start, _) = index.Section.Bounds;
        var transactions = request.Client(keyspace, scansValues: false).Transactions;
        using var snapshot = await transactions.SnapshotAsync(request.Cancellation);
        var entries = await snapshot
            .ScanAsync(start, end, new() { Limit = MaxEntries }, request.Cancellation)
            .ToListAsync(request.Cancellation);
        var keys = entries.Select(index.Decode).OfType<DecodedEntry>().Select(e => ByteString.CopyFrom(e.RecordKey));
        return new([.. keys], isComplete: entries.Count < MaxEntries);
    }

    /// <returns>Null if the record has not expired.</returns>
    public string? NoteFor(byte[] key)
    {
        if (keys.Contains(ByteString.CopyFrom(key)))
            return "expired";
        return isComplete ? null : "may have expired";
    }
}
