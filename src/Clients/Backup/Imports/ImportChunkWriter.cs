using TiKvActors.Backup.Cluster;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Imports;

/// <summary>Reads, writes and verifies chunks of an import, in a client or on a node.</summary>
internal sealed class ImportChunkWriter(BulkClient cluster, Import import, ITransferMeter meter, long maxUploadBytes)
{
    public static async Task<bool> IsStoredAsync(
        BulkClient cluster,
        ImportChunk chunk,
        ulong importId,
        CancellationToken cancellation
    )
    {
        var (expected, found) = await PagedRowReader.CompareAsync(
            cluster,
            chunk.Range,
            chunk.Rows,
            importId,
            cancellation
        );
        return expected == found;
    }

    /// <param name="done">The number of chunks, from the first one, that PD has recorded as written.</param>
    /// <returns>The size of the keys and values of all chunks.</returns>
    public async Task<long> WriteAsync(IEnumerable<ImportChunkSource> sources, int done, CancellationToken cancellation)
    {
        var missing = new List<ImportChunk>();
        var total = 0L;
        foreach (var (index, source) in sources.Index())
        {
            var chunk = await source.ReadAsync(cancellation);
            var bytes = source.Stored?.File.RowBytes ?? RowsChecksum.Of(chunk.Rows.Span).Bytes;
            total += bytes;
            // The regions may have lost a chunk since PD recorded it.
            if (index < done && await IsStoredAsync(cluster, chunk, import.Id, cancellation))
                meter.Add(0, bytes);
            else
                missing.Add(chunk);
            await meter.KeepAliveAsync(cancellation);
        }

        await new RowWriter(cluster, import, meter, maxUploadBytes).WriteAsync(missing, cancellation);
        foreach (var chunk in missing)
        {
            await VerifyAsync(chunk, cancellation);
            await meter.KeepAliveAsync(cancellation);
        }

        return total;
    }

    /// <summary>Checks that the cluster has exactly the rows of a chunk.</summary>
    private async Task VerifyAsync(ImportChunk chunk, CancellationToken cancellation)
    {
        var range = chunk.Range;
        var (expected, found) = await PagedRowReader.CompareAsync(cluster, range, chunk.Rows, import.Id, cancellation);
        if (expected != found)
            throw new BackupException(
                $"the {range} from {KeyText.Brief(range.UserKeyOf(range.Start).Span)} on differ from what was "
                    + $"written: {found.Keys} keys with checksum {found.Checksum:x16}, "
                    + $"instead of {expected.Keys} with {expected.Checksum:x16}"
            );
    }
}
