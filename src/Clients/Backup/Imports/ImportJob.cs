using Google.Protobuf;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Rows;
using StoreState = TiKvActors.Protocol.Metapb.StoreState;

namespace TiKvActors.Backup.Imports;

/// <summary>
/// Fills empty ranges atomically: fences their regions, writes and verifies each chunk, commits in PD, and unfences the
/// regions. After an interruption, a job with the same plan continues. See docs/internals/backup.md.
/// </summary>
internal sealed class ImportJob(BulkClient cluster, TransferOptions options)
{
    /// <summary>The rows for one SST file.</summary>
    private const long MaxUploadBytes = 64 << 20;

    private readonly ImportRecords _records = new(cluster);

    /// <summary>Checks that the ranges are empty, or are those of an interrupted import from the same source.</summary>
    /// <returns>That import; null if the ranges are empty.</returns>
    /// <exception cref="BackupException">A range has keys, or another import has fenced it.</exception>
    public async Task<Import?> CheckTargetAsync(
        string source,
        IReadOnlyList<RowRange> ranges,
        CancellationToken cancellation
    )
    {
        while (await _records.FindOverlappingAsync(ranges, cancellation) is { } import)
        {
            if (import.State != ImportState.Aborted)
                return import.Source == source ? import : throw ImportRecords.InTheWay(import);
            await _records.FinishAsync(import, cancellation);
        }

        await CheckEmptyAsync(ranges, importId: 0, cancellation);
        return null;
    }

    public async Task RunAsync(ImportPlan plan, BackupWorkerPool workers, CancellationToken cancellation)
    {
        if (plan.Ranges.Count == 0)
        {
            await plan.CompleteAsync(0, cancellation);
            return;
        }

        var import = await CheckTargetAsync(plan.Source, plan.Ranges, cancellation);
        if (import is not null)
            options.OnNotice?.Invoke($"resuming import {import.Id}, and checking what it has written");
        import ??= await _records.BeginAsync(plan, cancellation);
        if (import.State == ImportState.Committed)
        {
            await _records.FinishAsync(import, cancellation);
            await CheckCommittedAsync(import, plan, cancellation);
            return;
        }

        try
        {
            if (import.State == ImportState.Closing)
                import = await CloseAsync(import, plan, cancellation);
            if (import.State == ImportState.Writing)
            {
                if (import.DoneChunks == 0)
                    await new RegionPreSplitter(cluster, options.OnNotice).RunAsync(plan, cancellation);
                await FillAsync(import, plan, workers, cancellation);
                await plan.CompleteAsync(import.Id, cancellation);
                import = await AdvanceAsync(new() { Id = import.Id, State = ImportState.Committed }, cancellation);
            }

            await _records.FinishAsync(import, cancellation);
        }
        catch (Exception e)
            when (e
                    is TikvException
                        and not (TargetNotEmptyException or JobEndedException)
                        or OperationCanceledException
            )
        {
            if (
                e is ServerErrorException
                && import.State != ImportState.Committed
                && !(await _records.ListAsync(cancellation)).Any(known =>
                    known.Id == import.Id && known.State == import.State
                )
            )
                throw EndedElsewhere(import.Id);
            options.OnNotice?.Invoke(
                import.State == ImportState.Committed
                    ? "all keys are written and verified, and the cluster opens them to clients automatically"
                    : $"import {import.Id} is unfinished, and its keys are closed to clients. "
                        + $"Run it again to resume it, or undo it with tkv ctl import abort {import.Id}"
            );
            throw;
        }
    }

    private async Task<Import> CloseAsync(Import import, ImportPlan plan, CancellationToken cancellation)
    {
        var writing = new AdvanceImportRequest { Id = import.Id, State = ImportState.Writing };
        var keepalive = new AdvanceImportRequest { Id = import.Id, State = ImportState.Closing };
        try
        {
            await Concurrently.KeepAliveAsync(
                async stop =>
                {
                    await _records.CloseAsync(import, stop);
                    // A client may have written since the first check.
                    writing.HadNoHistory = await CheckEmptyAsync(plan.Ranges, import.Id, stop);
                },
                ImportRecords.KeepaliveInterval,
                () => AdvanceAsync(keepalive, cancellation),
                cancellation
            );
        }
        catch (TikvException e) when (e is TargetNotEmptyException or ServerErrorException)
        {
            await _records.AbortAsync(import.Id, cancellation);
            throw e as BackupException ?? new JobEndedException($"{e.Message}. Nothing was written");
        }

        // This timestamp is above all reads that the regions have served, and above their safe timestamps.
        writing.CommitTs = await cluster.TimestampAsync(cancellation);
        return await AdvanceAsync(writing, cancellation);
    }

    /// <param name="importId">
    /// The import that has fenced the ranges; 0 if they are not fenced, so that locks can still be resolved.
    /// </param>
    /// <returns>False if a fenced range has old versions of deleted keys.</returns>
    private async Task<bool> CheckEmptyAsync(
        IReadOnlyList<RowRange> ranges,
        ulong importId,
        CancellationToken cancellation
    )
    {
        var hasHistory = false;
        foreach (var range in ranges)
        {
            if (range.Kind == KeyKind.Transactional)
                await CheckLocksAsync(range, isClosed: importId != 0, cancellation);
            var now = await cluster.TimestampAsync(cancellation);
            var reader = new PagedRowReader(
                cluster,
                range,
                new ExportRowsRequest
                {
                    Version = now,
                    ImportId = importId,
                    PageBytes = 1,
                }
            );
            while (reader.Rest is not null)
            {
                var page = await reader.ReadAsync(cancellation);
                if (!page.Rows.IsEmpty)
                    throw NotEmpty(range, $"there is {KeyText.Brief(new PackedRow(page.Rows.Span).Key)}");
                // Backups and logs treat the range as empty from the import's id on.
                if (importId != 0 && page.LastWriteTs >= importId)
                    throw NotEmpty(range, "a transaction has just written");
                hasHistory |= page.LastWriteTs != 0;
            }
        }

        return !hasHistory;
    }

    /// <summary>
    /// Checks that the keyspace has no lock whose key or primary key is in the range. An abort deletes the records of
    /// primary keys, and the remaining locks of a committed transaction would then be rolled back.
    /// </summary>
    private async Task CheckLocksAsync(RowRange range, bool isClosed, CancellationToken cancellation)
    {
        var keyspace = range with
        {
            Start = range.Prefix,
            End = ByteString.CopyFrom(KeyRanges.EndOfPrefix(range.Prefix.Span)),
        };
        await cluster.ScanLocksAsync(
            keyspace,
            await cluster.TimestampAsync(cancellation),
            async (page, token) =>
            {
                if (page.Where(l => IsInside(l.Key) || IsInside(l.PrimaryLock)).ToList() is not [var first, ..] locks)
                    return;
                if (
                    (isClosed ? first : await cluster.Locks.ClearAsync(cluster.Start("resolving locks", token), locks))
                    is not { } held
                )
                    return;
                var key = range.UserKeyOf(IsInside(held.Key) ? held.Key : held.PrimaryLock);
                throw NotEmpty(range, $"a transaction has locked {KeyText.Brief(key.Span)}");
            },
            cancellation
        );

        bool IsInside(ByteString key) => RegionKeys.Contains(range.Start.Span, range.End.Span, key.Span);
    }

    private static TargetNotEmptyException NotEmpty(RowRange range, string found) =>
        new($"the target is not empty: among the {range}, {found}");

    private Task CheckCommittedAsync(Import import, ImportPlan plan, CancellationToken cancellation) =>
        Concurrently.ForEachAsync(
            plan.Chunks.ToAsyncEnumerable(),
            BackupFiles.Parallelism,
            async (source, token) =>
            {
                var chunk = await source.ReadAsync(token);
                if (!await ImportChunkWriter.IsStoredAsync(cluster, chunk, importId: 0, token))
                {
                    throw new JobEndedException(
                        $"an earlier run has committed import {import.Id}, but the {chunk.Range} differ from its rows "
                            + "now. Unless clients or TTLs explain that, delete these keys and import them again"
                    );
                }
            },
            cancellation
        );

    /// <summary>
    /// Writes all chunks. If a store is removed meanwhile, as by an unsafe recovery, checks them again.
    /// </summary>
    private async Task FillAsync(
        Import import,
        ImportPlan plan,
        BackupWorkerPool workers,
        CancellationToken cancellation
    )
    {
        while (true)
        {
            var stores = await ListStoresAsync();
            await WriteAllAsync(import, plan, workers, cancellation);
            if (stores.IsSubsetOf(await ListStoresAsync()))
                return;
            import = await AdvanceAsync(new() { Id = import.Id, State = ImportState.Writing }, cancellation);
        }

        async Task<HashSet<(ulong, StoreState)>> ListStoresAsync() =>
            [.. (await cluster.Admin.Stores.ListAsync(cancellation)).Select(store => (store.Id, store.State))];
    }

    private async Task WriteAllAsync(
        Import import,
        ImportPlan plan,
        BackupWorkerPool workers,
        CancellationToken cancellation
    )
    {
        var meter = new TransferMeter(options.Progress, "write", (long)import.TotalBytes, options.BytesPerSecond ?? 0);
        var done = new AdvanceImportRequest
        {
            Id = import.Id,
            State = ImportState.Writing,
            CommitTs = import.CommitTs,
        };
        // The groups that are done while an earlier one is not, by their first chunks.
        var ahead = new Dictionary<ulong, (int Chunks, long Bytes)>();
        var uploadBytes = UploadBytes(import, workers);
        // Chunks are somewhat larger than their rows, and their last rows should not get their own file.
        var maxUploadBytes = 2 * uploadBytes;
        var writer = new ImportChunkWriter(cluster, import, meter, maxUploadBytes);
        var groupLength = (int)Math.Max(1, uploadBytes / BackupFiles.FileBytes);
        await Concurrently.ForEachAsync(
            plan.Chunks.Chunk(groupLength).Index().ToAsyncEnumerable(),
            workers.Parallelism,
            async (group, token) =>
            {
                var first = group.Index * groupLength;
                var bytes = await WriteAsync(group.Item, Math.Max(0, (int)import.DoneChunks - first), token);
                AdvanceImportRequest progress;
                lock (ahead)
                {
                    ahead.Add((ulong)first, (group.Item.Length, bytes));
                    while (ahead.Remove(done.DoneChunks, out var next))
                    {
                        done.DoneChunks += (ulong)next.Chunks;
                        done.DoneBytes += (ulong)next.Bytes;
                    }
                    progress = done.Clone();
                }

                await AdvanceAsync(progress, token);
            },
            cancellation
        );

        async Task<long> WriteAsync(ImportChunkSource[] group, int doneChunks, CancellationToken token)
        {
            if (group.All(chunk => chunk.Stored is not null) && group[group.Length / 2].Stored is { } middle)
            {
                var restore = new ChunkTask.Types.Restore
                {
                    Parts = { group.Select(chunk => chunk.Stored) },
                    ImportId = import.Id,
                    CommitTs = import.CommitTs,
                    DoneParts = doneChunks,
                    MaxUploadBytes = maxUploadBytes,
                };
                var result = await workers.TryOnNodeAsync(
                    new ChunkTask { Restore = restore },
                    middle.ToRange(),
                    meter,
                    token
                );
                if (result is not null)
                    return restore.Parts.Sum(part => part.File.RowBytes);
            }

            return await workers.RunHereAsync(() => writer.WriteAsync(group, doneChunks, token), token);
        }
    }

    /// <summary>Returns how many bytes of rows each worker keeps in memory, to send them as one upload.</summary>
    private long UploadBytes(Import import, BackupWorkerPool workers)
    {
        var share = Math.Min((long)import.TotalBytes / BackupFiles.Parallelism, workers.ChunkBytes);
        var bytes = Math.Clamp(share, BackupFiles.FileBytes, MaxUploadBytes);
        // An upload goes at full speed, and the pause comes after it.
        return options.BytesPerSecond is { } rate && rate > 0 ? Math.Min(bytes, rate / BackupFiles.Parallelism) : bytes;
    }

    private async Task<Import> AdvanceAsync(AdvanceImportRequest request, CancellationToken cancellation) =>
        await _records.AdvanceAsync(request, cancellation) is { State: not ImportState.Aborted } import
            ? import
            : throw EndedElsewhere(request.Id);

    private static JobEndedException EndedElsewhere(ulong id) =>
        new($"another program has aborted or finished import {id}");
}
