using Google.Protobuf;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Routing;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Imports;

/// <summary>
/// Writes the rows of an import to their regions: many as an upload, from which the leader builds SST files, and few
/// through the Raft log. Thread-safe.
/// </summary>
/// <param name="maxUploadBytes">The most packed rows in one upload.</param>
internal sealed class RowWriter(BulkClient cluster, Import import, ITransferMeter meter, long maxUploadBytes)
{
    /// <summary>Fewer rows are not worth an SST file.</summary>
    private const int MinUploadBytes = 1 << 20;

    /// <summary>Limits a request of tiny rows, each of which takes more space in the log than in the request.</summary>
    private const int MaxBatchRows = 8192;

    /// <summary>The rows of one request, and the size of their keys and values.</summary>
    private readonly record struct Batch(ReadOnlyMemory<byte> Rows, int Keys, long Bytes);

    /// <summary>Writes chunks. Those that follow each other in one region share their SST files.</summary>
    public async Task WriteAsync(IEnumerable<ImportChunk> chunks, CancellationToken cancellation)
    {
        var rest = chunks.Where(chunk => !chunk.Rows.IsEmpty).ToList();
        var limit = maxUploadBytes;
        Call? call = null;
        while (rest is [{ Range: var range, Rows: var rows }, ..])
        {
            call ??= Start(range, cancellation);
            var region = await cluster
                .RouterOf(range)
                .LocateAsync(call, range.RequestKeyOf(new PackedRow(rows.Span).Key));
            var mayUpload = range.ToSpace().Cf is "" or "default";
            var batches = TakeBatches(rest, range.UserKeyOf(region.End), mayUpload ? limit : 0);
            var length = batches.Sum(batch => batch.Rows.Length);
            var isUpload = batches.Count > 1 && length >= MinUploadBytes;
            if (!isUpload)
                batches = [batches[0]];

            var accepted = await SendAsync(call, range, region, batches, isUpload);
            if (accepted == 0)
                continue;
            call = null;
            if (accepted < batches.Count)
            {
                // A smaller upload gets through a slow link in time. In the end the rows go through the log.
                limit = Math.Min(limit, length) / 2;
                continue;
            }

            foreach (var batch in batches)
            {
                rest[0] = rest[0] with { Rows = rest[0].Rows[batch.Rows.Length..] };
                if (rest[0].Rows.IsEmpty)
                    rest.RemoveAt(0);
                await meter.AddAndThrottleAsync(batch.Keys, batch.Bytes, cancellation);
            }
        }
    }

    private Call Start(RowRange range, CancellationToken cancellation) =>
        cluster.Start($"writing {range}", cancellation);

    /// <returns>The number of batches that the region has accepted. They are written only if that is all.</returns>
    private async Task<int> SendAsync(
        Call call,
        RowRange range,
        CachedRegion region,
        List<Batch> batches,
        bool isUpload
    )
    {
        var uploadId = (ulong)Random.Shared.NextInt64();
        var accepted = 0;
        while (accepted < batches.Count)
        {
            var request = new ImportRowsRequest
            {
                Space = range.ToSpace(),
                ImportId = import.Id,
                CommitTs = import.CommitTs,
                Rows = UnsafeByteOperations.UnsafeWrap(batches[accepted].Rows),
            };
            if (isUpload)
                request.Upload = new UploadPart
                {
                    UploadId = uploadId,
                    Number = (uint)accepted,
                    IsLast = accepted == batches.Count - 1,
                };
            var response = await cluster.RouterOf(range).TryAsync<ImportRowsResponse>(call, region, request.Clone);
            if (response is not null)
            {
                accepted++;
                await meter.KeepAliveAsync(call.Cancellation);
                call = Start(range, call.Cancellation);
            }
            else if (!call.FailedOnBusyStore)
            {
                break;
            }
        }

        return accepted;
    }

    /// <summary>
    /// Divides the first rows below an end into batches, at least one, until they have reached a length.
    /// </summary>
    private List<Batch> TakeBatches(List<ImportChunk> chunks, TikvBytes end, long length)
    {
        var batches = new List<Batch>();
        foreach (var chunk in chunks.TakeWhile((chunk, i) => i == 0 || Follows(chunk.Range, chunks[i - 1].Range)))
        {
            for (var rows = chunk.Rows; !rows.IsEmpty; rows = rows[batches[^1].Rows.Length..])
            {
                if (
                    batches.Count > 0
                    && (length <= 0 || !RegionKeys.Contains([], end.Span, new PackedRow(rows.Span).Key))
                )
                    return batches;
                batches.Add(TakeBatch(rows, end.Span));
                length -= batches[^1].Rows.Length;
            }
        }

        return batches;
    }

    private static bool Follows(RowRange next, RowRange previous) =>
        next.ToSpace().Equals(previous.ToSpace())
        && !previous.End.IsEmpty
        && KeyRanges.Compare(previous.End, next.Start) <= 0;

    /// <summary>Returns the first rows, at least one, that are below an end and fit into one request.</summary>
    private Batch TakeBatch(ReadOnlyMemory<byte> rows, ReadOnlySpan<byte> end)
    {
        var length = 0;
        var keys = 0;
        var bytes = 0L;
        foreach (var row in PackedRow.All(rows.Span))
        {
            var fits =
                keys < MaxBatchRows
                && length + row.Bytes.Length <= meter.BatchBytes
                && RegionKeys.Contains([], end, row.Key);
            if (keys > 0 && !fits)
                break;
            length += row.Bytes.Length;
            keys++;
            bytes += row.Key.Length + row.Value.Length;
        }

        return new Batch(rows[..length], keys, bytes);
    }
}
