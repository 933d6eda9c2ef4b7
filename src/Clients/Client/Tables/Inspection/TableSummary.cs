using System.Globalization;
using Google.Protobuf;
using TiKvActors.Client.Admin;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Tables;

/// <summary>What the command line and the console show about a table.</summary>
/// <param name="Records">Null if the table has no usable definition.</param>
/// <param name="HasMoreRecords">True if the count has stopped at its limit.</param>
/// <param name="RegionBytes">
/// PD's estimate for the regions that hold the table, with their other keys and old versions. Null if PD is TiKV's, or
/// the user lacks the grant monitor.
/// </param>
internal sealed record TableSummary(StoredTable Table, long? Records, bool HasMoreRecords, long? RegionBytes)
{
    private const int MaxCountedKeys = 100_000;
    private const int MaxParallelCounts = 8;

    /// <summary>Stores can't tell the records of partitions from index entries, so the client reads the keys.</summary>
    private const int MaxScannedKeys = 10_000;

    public string RecordsText =>
        string.Create(CultureInfo.InvariantCulture, $"{(HasMoreRecords ? "at least " : "")}{Records:N0}");

    public string RegionBytesText => RegionBytes is { } bytes ? $"about {Sizes.Text(bytes)}" : "unknown";

    public string MigrationText =>
        Table.Definition is not { RequiredMigration: > 0 } stored
            ? ""
            : (stored.Migration > 0 ? $"{stored.Migration} active" : "none active")
                + (stored.RequiredMigration > stored.Migration ? $", {stored.RequiredMigration} required" : "")
                + (stored.OldestForm < stored.Migration ? ", older forms may remain" : "");

    public IEnumerable<KeyValuePair<string, IndexDefinition>> Indexes => Table.Definition?.Indexes ?? [];

    public static string StateOf(IndexDefinition index) =>
        index.IsComplete ? "ready"
        : index.IsBeingBuilt ? "building"
        : "being dropped";

    /// <summary>Returns, for example, "email (unique, building)".</summary>
    public static string Describe(string storedName, IndexDefinition index) =>
        $"{StoredTable.Escape(TableDefinition.NameOf(storedName))} "
        + $"({(index.IsUnique ? "unique, " : "")}{(index.IsCovering ? "covering, " : "")}"
        + $"{(index.Parent is null ? "" : $"refers to {StoredTable.Escape(index.Parent)}, ")}"
        + $"{(index.Version is { } version ? $"version {version}, " : "")}{StateOf(index)})";

    /// <summary>Describes the tables of a client's keyspace. The time doesn't grow with their sizes.</summary>
    public static async Task<List<TableSummary>> ListAsync(TikvClient client, CancellationToken cancellation)
    {
        using var snapshot = await client.Transactions.SnapshotAsync(cancellation).ConfigureAwait(false);
        var tables = StoredTable.ListAsync(StoredTable.ReaderOf(snapshot), KeyRange.All, cancellation);
        var regions = await ListRegionsAsync(client, cancellation).ConfigureAwait(false);
        var starts = regions?.ConvertAll(region => region.Region.StartKey);
        var summaries = new List<Task<TableSummary>>();
        await foreach (var table in tables.ConfigureAwait(false))
        {
            summaries.Add(DescribeAsync(table));
            if (summaries.Count >= MaxParallelCounts)
                await summaries[^MaxParallelCounts].ConfigureAwait(false);
        }

        return [.. await Task.WhenAll(summaries).ConfigureAwait(false)];

        async Task<TableSummary> DescribeAsync(StoredTable table)
        {
            var (records, hasMore) = await CountAsync(snapshot, table, cancellation).ConfigureAwait(false);
            if (regions is null)
                return new TableSummary(table, records, hasMore, RegionBytes: null);
            var (start, end) = RegionKeysOf(client, TableKeys.RangeOf(table.Name));
            var first = Math.Max(KeyRanges.LowerBound(starts!, KeyRanges.After(start).Span) - 1, 0);
            var own = regions[first..KeyRanges.LowerBound(starts!, end.Span)];
            return new(table, records, hasMore, own.Sum(region => (long)(region.Statistics?.ApproximateSize ?? 0)));
        }
    }

    private static async Task<(long? Records, bool HasMore)> CountAsync(
        ISnapshot snapshot,
        StoredTable table,
        CancellationToken cancellation
    )
    {
        if (table.Definition is not { Defect: null } definition)
            return (null, false);
        var records = new StoredRecords(snapshot, table.Name, definition);
        if (!definition.IsPartitioned)
        {
            var bounds = records.Section.Bounds;
            var count = await snapshot.CountAsync(bounds, MaxCountedKeys, cancellation).ConfigureAwait(false);
            return (count, count == MaxCountedKeys);
        }

        var scan = records.ScanAsync(from: default, keysOnly: true, cancellation).Take(MaxScannedKeys);
        var keys = await scan.ToListAsync(cancellation).ConfigureAwait(false);
        return (keys.Count(records.Section.Contains), keys.Count == MaxScannedKeys);
    }

    private static (ByteString Start, ByteString End) RegionKeysOf(TikvClient client, KeyRange range)
    {
        var keys = client.Connection.TxnKeys;
        return (
            keys.ToRegionKey(keys.ToRequestStart(range.Start.Span)),
            keys.ToRegionKey(keys.ToRequestEnd(range.End.Span))
        );
    }

    /// <returns>The regions of all tables, in the order of their keys; null if PD doesn't tell their sizes.</returns>
    private static async Task<List<RegionStatus>?> ListRegionsAsync(TikvClient client, CancellationToken cancellation)
    {
        if (client.Connection.Pd.IsTikv)
            return null;
        var (start, end) = RegionKeysOf(client, StoredTable.AllKeys);
        var request = new ListRegionsRequest { StartKey = start, EndKey = end };
        try
        {
            var regions = new List<RegionStatus>();
            while (true)
            {
                var page = await client
                    .Connection.AskPdAsync<ListRegionsResponse>("listing the regions", request.Clone, cancellation)
                    .ConfigureAwait(false);
                regions.AddRange(page.Regions);
                if (!page.HasMore)
                    return regions;
                request.StartKey = page.Regions[^1].Region.EndKey;
            }
        }
        catch (PermissionDeniedException)
        {
            return null;
        }
    }
}
