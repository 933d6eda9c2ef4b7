using System.Buffers;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Jobs;

/// <summary>A range deletion has removed versions that the backup needs.</summary>
internal sealed class RangeDeletedException(RowRange range)
    : BackupException(
        $"a range of {range} was deleted with all its versions (KvDeleteRange) after the backup began, "
            + "so the backup was discarded"
    );

/// <summary>Copies regions to the data files of a backup, in a client or on a node.</summary>
/// <param name="ownStoreId">The store in this process; 0 in a client.</param>
internal sealed class RegionBackupWriter(
    BulkClient cluster,
    BackupFiles files,
    ulong timestamp,
    long aliveAt,
    ITransferMeter meter,
    ulong ownStoreId = 0
)
{
    /// <summary>How often a region is started again because its store has lost the pinned snapshot.</summary>
    private const int MaxRestarts = 20;

    /// <summary>Writes the rows from the start of a range to the end of its first region.</summary>
    public async Task<List<SavedRange>> CopyAsync(RowRange range, CancellationToken cancellation)
    {
        for (var restarts = 0; restarts < MaxRestarts; restarts++)
        {
            var parts = await TryCopyAsync(range, cancellation);
            if (parts is not null)
                return parts;
        }

        throw new BackupException($"no store could keep a snapshot of a region of {range} until it was read");
    }

    /// <returns>
    /// Null if the store has lost its snapshot. The files that were written until then are deleted at the end.
    /// </returns>
    private async Task<List<SavedRange>?> TryCopyAsync(RowRange range, CancellationToken cancellation)
    {
        var template = new ExportRowsRequest
        {
            Version = timestamp,
            AliveAt = aliveAt,
            PageBytes = (uint)meter.BatchBytes,
        };
        var followers = new FollowerSelector(cluster.Connection.Environment.NextRandom, ownStoreId);
        var reader = new PagedRowReader(cluster, range, template, followers);
        var rows = new ArrayBufferWriter<byte>();
        var parts = new List<SavedRange>();
        var ofFile = default(RowsChecksum);
        var ofRegion = default(RowsChecksum);
        ExportRowsResponse page;
        do
        {
            page = await reader.ReadAsync(cancellation);
            if (page.SnapshotLost)
            {
                meter.Add(-ofRegion.Keys, -ofRegion.Bytes);
                return null;
            }

            if (page.RangeDeletedAt > timestamp)
                throw new RangeDeletedException(range);
            rows.Write(page.Rows.Span);
            ofFile += RowsChecksum.Of(page);
            ofRegion += RowsChecksum.Of(page);
            await meter.AddAndThrottleAsync((long)page.RowCount, (long)page.RowBytes, cancellation);
            if (page.HasMore && rows.WrittenCount < BackupFiles.FileBytes)
                continue;
            var file =
                rows.WrittenCount == 0 ? null : await files.WriteRowsAsync(rows.WrittenMemory, ofFile, cancellation);
            parts.Add(new SavedRange(parts.LastOrDefault()?.End ?? range.Start, page.EndKey, file));
            rows.ResetWrittenCount();
            ofFile = default;
        } while (page.HasMore);
        return parts;
    }
}
