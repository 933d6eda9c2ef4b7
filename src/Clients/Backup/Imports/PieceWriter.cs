using TiKvActors.Backup.Cluster;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Imports;

/// <summary>Reads, writes and verifies chunks of an import, in a client or on a node.</summary>
internal sealed class PieceWriter(BulkClient cluster, Import import, ITransferMeter meter, long maxUploadBytes)
{
    public static async Task<bool> IsStoredAsync(
        BulkClient cluster,
        Piece piece,
        ulong importId,
        CancellationToken cancellation
    )
    {
        var (expected, found) = await RowReader.CompareAsync(cluster, piece.Range, piece.Rows, importId, cancellation);
        return expected == found;
    }

    /// <param name="done">The number of chunks, from the first one, that PD has recorded as written.</param>
    /// <returns>The size of the keys and values of all chunks.</returns>
    public async Task<long> WriteAsync(IEnumerable<PieceSource> sources, int done, CancellationToken cancellation)
    {
        var missing = new List<Piece>();
        var total = 0L;
        foreach (var (index, source) in sources.Index())
        {
            var piece = await source.ReadAsync(cancellation);
            var bytes = source.Stored?.File.RowBytes ?? RowSum.Of(piece.Rows.Span).Bytes;
            total += bytes;
            // The regions may have lost a chunk since PD recorded it.
            if (index < done && await IsStoredAsync(cluster, piece, import.Id, cancellation))
                meter.Add(0, bytes);
            else
                missing.Add(piece);
            await meter.KeepAliveAsync(cancellation);
        }

        await new RowWriter(cluster, import, meter, maxUploadBytes).WriteAsync(missing, cancellation);
        foreach (var piece in missing)
        {
            await VerifyAsync(piece, cancellation);
            await meter.KeepAliveAsync(cancellation);
        }

        return total;
    }

    /// <summary>Checks that the cluster has exactly the rows of a chunk.</summary>
    private async Task VerifyAsync(Piece piece, CancellationToken cancellation)
    {
        var range = piece.Range;
        var (expected, found) = await RowReader.CompareAsync(cluster, range, piece.Rows, import.Id, cancellation);
        if (expected != found)
            throw new BackupException(
                $"the {range} from {KeyText.Brief(range.UserKeyOf(range.Start).Span)} on differ from what was "
                    + $"written: {found.Keys} keys with checksum {found.Checksum:x16}, "
                    + $"instead of {expected.Keys} with {expected.Checksum:x16}"
            );
    }
}
