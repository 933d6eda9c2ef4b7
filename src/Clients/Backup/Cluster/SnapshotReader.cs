using TiKvActors.Backup.Format;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Cluster;

/// <summary>Reads transactional keys of any keyspace at a timestamp, and none outside its ranges.</summary>
/// <param name="ranges">In key order.</param>
internal sealed class SnapshotReader(BulkClient cluster, IReadOnlyList<RowRange> ranges, ulong timestamp)
{
    /// <param name="keys">Must have an end.</param>
    /// <returns>Null if there are no such keys.</returns>
    public async Task<Pair?> ReadFirstAsync(KeyRange keys, CancellationToken cancellation)
    {
        foreach (var reader in Open(keys, new ExportRowsRequest { Version = timestamp, PageBytes = 1 }))
        {
            while (reader.Rest is not null)
            {
                var page = await reader.ReadAsync(cancellation);
                foreach (var row in PackedRow.All(page.Rows.Span))
                    return new Pair(row.Key.ToArray(), row.Value.ToArray());
            }
        }

        return null;
    }

    /// <param name="keys">Must have an end.</param>
    public async Task<RowsChecksum> ChecksumAsync(KeyRange keys, CancellationToken cancellation)
    {
        var template = new ExportRowsRequest
        {
            Version = timestamp,
            PageBytes = uint.MaxValue,
            ChecksumOnly = true,
        };
        var sum = default(RowsChecksum);
        foreach (var reader in Open(keys, template))
        {
            while (reader.Rest is not null)
                sum += RowsChecksum.Of(await reader.ReadAsync(cancellation));
        }

        return sum;
    }

    private IEnumerable<PagedRowReader> Open(KeyRange keys, ExportRowsRequest template) =>
        ranges
            .SelectMany(range => range.Within([range.WithKeys(keys)]))
            .Select(part => new PagedRowReader(cluster, part, template));
}
