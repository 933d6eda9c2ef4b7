using System.Buffers;
using System.IO.Hashing;
using System.Runtime.InteropServices;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Imports;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Jobs;

/// <summary>
/// Sorts rows, and imports them into the range from their smallest to their greatest key, in the client's keyspace.
/// </summary>
internal sealed class BulkLoadJob(BulkClient cluster, BulkLoadOptions options)
{
    /// <summary>The bounds of the range become region boundaries, which are kept short.</summary>
    private const int MaxBoundBytes = 1024;

    private const int MinSamplesPerRegion = 16;

    private readonly KeySpace _keys = options.Transactional ? cluster.Connection.TxnKeys : cluster.Connection.Keys;
    private readonly ImportJob _import = new(cluster, options);
    private readonly XxHash128 _source = new();

    /// <returns>The number of rows that were read.</returns>
    public async Task<long> RunAsync(IAsyncEnumerable<RawKeyValue> rows, CancellationToken cancellation)
    {
        var folder = options.TemporaryFolder ?? Path.GetTempPath();
        var sampleBytes = (await TargetRegionSize.OfAsync(cluster, cancellation)).Bytes / MinSamplesPerRegion;
        using var sorter = Sorting(folder, () => new RowSorter(folder) { MaxSampleBytes = sampleBytes });
        var meter = new TransferMeter(options.Progress, "sort", totalBytes: 0);
        var now = (await cluster.ClockAsync(cancellation)).Time;
        var count = 0L;
        await foreach (var row in rows.WithCancellation(cancellation))
        {
            Add(sorter, row, now);
            count++;
            meter.Add(1, row.Key.Length + row.Value.Length);
            if (!sorter.IsRunFull)
                continue;
            // Find out early if the target has keys. Only the whole input tells whether an import there is an earlier
            // attempt of this one.
            var isFirst = sorter.Bounds is null;
            RowRange[] known = [EndRun(sorter, folder)];
            if (isFirst && await new ImportRecords(cluster).FindOverlappingAsync(known, cancellation) is null)
                await _import.CheckTargetAsync(source: "", known, cancellation);
        }

        if (count == 0)
            return 0;
        var range = EndRun(sorter, folder);
        // An abort deletes the rows of all column families, so all of them must be empty.
        var plan = new ImportPlan(
            options.Description,
            $"{range.Kind} {Convert.ToHexStringLower(_source.GetCurrentHash())}",
            range.InAllFamilies(),
            [.. sorter.Samples.Select(sample => sample with { Key = range.RequestKeyOf(sample.Key.Span) })],
            Divide(range, sorter.Merge()).Select(chunk => new ImportChunkSource(_ => Task.FromResult(chunk)))
        );
        using var workers = new BackupWorkerPool(cluster, TransferRoute.Client, notice: null);
        await _import.RunAsync(plan, workers, cancellation);
        return count;
    }

    private void Add(RowSorter sorter, RawKeyValue row, DateTimeOffset now)
    {
        var seconds = row.Ttl is { } ttl ? (long?)Math.Ceiling(ttl.TotalSeconds) : null;
        if (
            (RequestLimits.CheckEntry(row.Key.Span, row.Value.Length) ?? RequestLimits.CheckTtl(seconds)) is { } invalid
        )
            throw new InvalidRequestException(invalid);
        if (seconds is not null && (options.Transactional || cluster.ApiVersion == APIVersion.V1))
            throw new InvalidRequestException(
                $"key {KeyText.Brief(row.Key.Span)} has a TTL, which needs raw keys of API mode v1ttl or v2"
            );
        _source.Append(MemoryMarshal.AsBytes<long>([row.Key.Length, row.Value.Length, seconds ?? 0]));
        _source.Append(row.Key.Span);
        _source.Append(row.Value.Span);
        sorter.Add(row.Key.Span, row.Value.Span, now.ToUnixTimeMilliseconds() + (seconds * 1000) ?? 0);
    }

    /// <returns>The range of all rows so far.</returns>
    private RowRange EndRun(RowSorter sorter, string folder)
    {
        var (first, last) = Sorting(folder, sorter.EndRun);
        var end = last.Length < MaxBoundBytes ? [.. last, 0] : KeyRanges.EndOfPrefix(last.AsSpan(0, MaxBoundBytes));
        var range = RowRange.Of(
            _keys,
            cluster.Connection.Environment.Options.Keyspace,
            first[..Math.Min(first.Length, MaxBoundBytes)],
            end
        );
        if (
            options.Transactional
            && cluster.Connection.IsOutsideOfKeyspaces
            && !KeyspaceKeys.PartsOutside(range.Start, range.End).Contains((range.Start, range.End))
        )
            throw new TargetNotEmptyException(
                @"a bulk load must not span the keys of keyspaces, which begin with r\x00 or x\x00"
            );
        return range;
    }

    private static IEnumerable<ImportChunk> Divide(RowRange range, IEnumerable<ReadOnlyMemory<byte>> sorted)
    {
        var rows = NewBuffer();
        var bytes = 0;
        foreach (var packed in sorted)
        {
            if (bytes >= BackupFiles.FileBytes)
            {
                var boundary = range.RequestKeyOf(new PackedRow(packed.Span).Key);
                yield return new ImportChunk(range with { End = boundary }, rows.WrittenMemory);
                range = range with { Start = boundary };
                rows = NewBuffer();
                bytes = 0;
            }

            // Expiry times differ when the load is resumed, so they must not decide where a chunk ends.
            var row = new PackedRow(packed.Span);
            bytes += row.Key.Length + row.Value.Length;
            rows.Write(row.Bytes);
        }

        yield return new ImportChunk(range, rows.WrittenMemory);

        static ArrayBufferWriter<byte> NewBuffer() => new(BackupFiles.FileBytes + (BackupFiles.FileBytes / 8));
    }

    private static T Sorting<T>(string folder, Func<T> step)
    {
        try
        {
            return step();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new BackupException(
                $"cannot sort in {folder} ({e.Message}): choose another BulkLoadOptions.TemporaryFolder (tkv: "
                    + "--temp-dir)",
                e
            );
        }
    }
}
