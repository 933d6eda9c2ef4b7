using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Imports;
using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Jobs;

/// <summary>
/// Takes or resumes one backup (docs/internals/backup.md). Progress is kept by key range, so regions may change freely.
/// </summary>
internal sealed class BackupJob(BulkClient cluster, BackupFiles files, BackupOptions options)
{
    /// <summary>How long an interrupted backup blocks GC.</summary>
    private static readonly TimeSpan _barrierTtl = TimeSpan.FromMinutes(5);

    public async Task<BackupInfo> RunAsync(CancellationToken cancellation)
    {
        var (summary, content, isResumed) = await BeginAsync(cancellation);
        var progress = new BackupProgress(cluster, files, summary, content);
        var barrier = BarrierOf(summary, content);
        // A raw key is omitted only if it has expired by the cluster's clock and by this machine's, whichever store
        // reads it.
        var aliveAt = Math.Min(
            (await cluster.ClockAsync(cancellation)).Time.ToUnixTimeMilliseconds(),
            cluster.Connection.Environment.Time.GetUtcNow().ToUnixTimeMilliseconds()
        );
        try
        {
            await (barrier?.HoldAsync(CopyAllAsync, cancellation) ?? CopyAllAsync(cancellation));
            await files.CheckUnfinishedAsync(cancellation);
            (summary, content) = await progress.MarkAsync(cancellation);
            summary = summary with { EndTimestamp = await cluster.TimestampAsync(cancellation) };
            await files.WriteManifestAsync(summary, content, cancellation);
            return new Manifest(summary, content, options.Key is not null).ToInfo(files.Name);
        }
        catch (BackupException e) when (e is RangeDeletedException || (e is RouteRefusedException && !isResumed))
        {
            await (barrier?.DeleteAsync(cancellation) ?? Task.CompletedTask);
            await files.CheckUnfinishedAsync(cancellation);
            await files.DeleteAsync(cancellation);
            throw;
        }
        catch (JobEndedException)
        {
            await (barrier?.DeleteAsync(cancellation) ?? Task.CompletedTask);
            await files.DeleteStrayFilesAsync(cancellation);
            throw;
        }
        catch (Exception e) when (e is TikvException or OperationCanceledException)
        {
            options.OnNotice?.Invoke($"to resume the backup, run it again with the name {files.Name}");
            throw;
        }
        finally
        {
            await files.DeleteUnlistedAsync();
        }

        async Task CopyAllAsync(CancellationToken stop)
        {
            using var workers = new BackupWorkerPool(cluster, options.Route, options.OnNotice);
            await workers.ProbeForWritingAsync(files, stop);
            var meter = await CreateMeterAsync(content, workers, stop);
            meter.Add(0, summary.Bytes);
            var met = new HashSet<ulong>();
            while (true)
            {
                try
                {
                    await LeaveOutImportsAsync(progress, stop);
                    await CopyGapsAsync(workers, progress, aliveAt, meter, stop);
                    return;
                }
                catch (ServerErrorException e) when (e.ClosedBy is { } closedBy && !met.Contains(closedBy))
                {
                    // An import may have started meanwhile.
                    met.Add(closedBy);
                }
            }
        }
    }

    private async Task LeaveOutImportsAsync(BackupProgress progress, CancellationToken cancellation)
    {
        var ranges = progress.Snapshot().Content.Sections.Select(section => section.Range).ToList();
        var imports = await new ImportRecords(cluster).WaitUntilWritingAsync(
            i => ImportRecords.Overlaps(i, ranges),
            cancellation
        );
        // An empty backup would only make good ones expire.
        if (imports.Count > 0 && !ranges.Exists(range => range.Outside(ImportRecords.RangesOf(imports)).Any()))
            throw ImportRecords.InTheWay(imports[0]);
        foreach (var import in imports)
        {
            if (progress.LeaveOut(import))
                options.OnNotice?.Invoke(
                    $"leaving out the keys of the unfinished import {import.Id} ({import.Description})"
                );
        }
    }

    private Task CopyGapsAsync(
        BackupWorkerPool workers,
        BackupProgress progress,
        long aliveAt,
        TransferMeter meter,
        CancellationToken cancellation
    )
    {
        var (summary, content) = progress.Snapshot();
        var regions = content
            .Sections.ToAsyncEnumerable()
            .SelectMany(section =>
                cluster.DivideAsync(section.Gaps(), cancellation).Select(range => (Section: section, Range: range))
            );
        var copier = new RegionBackupWriter(cluster, files, summary.Timestamp, aliveAt, meter);
        return Concurrently.ForEachAsync(
            regions,
            workers.Parallelism,
            async (next, token) =>
            {
                for (var rest = next.Range; rest is not null; )
                {
                    var parts = await CopyAsync(rest, token);
                    await progress.AddAsync(next.Section, parts, cancellation);
                    rest = rest.After(parts[^1].End);
                }
            },
            cancellation
        );

        async Task<List<SavedRange>> CopyAsync(RowRange range, CancellationToken token)
        {
            var copy = new ChunkTask.Types.Copy
            {
                Range = range.ToMessage(),
                Version = summary.Timestamp,
                AliveAt = aliveAt,
                Probe = workers.Probe,
            };
            var result = await workers.TryOnNodeAsync(new ChunkTask { Copy = copy }, range, meter, token);
            if (result is null)
                return await workers.RunHereAsync(() => copier.CopyAsync(range, token), token);
            var parts = result.Parts.Select(part => part.ToPart()).ToList();
            foreach (var file in parts.Select(part => part.File).OfType<DataFile>())
                files.Adopt(file);
            return parts;
        }
    }

    /// <summary>
    /// Returns the manifest of the unfinished backup if it can be resumed, or else a new one. Sets its barrier.
    /// </summary>
    private async Task<(ManifestSummary Summary, ManifestContent Content, bool IsResumed)> BeginAsync(
        CancellationToken cancellation
    )
    {
        var found = await files.FindManifestAsync(cancellation);
        if (found is { IsComplete: true })
            throw new BackupException($"backup {files} already exists: choose another name, or delete it");
        await files.CheckMutableAsync(cancellation);
        var (summary, content) = await BackupPlan.CreateAsync(cluster, options, cancellation);
        if (found is null)
            await BackupPlan.CheckScopeAsync(cluster, options, summary.Timestamp, cancellation);
        var timeline = await cluster.MarkAsync(cancellation);
        summary = summary with { Mark = timeline.LastMark, LeadMillis = timeline.LeadAt(summary.Timestamp) };
        if (found is not null)
        {
            var earlier = files.ContentOf(found);
            if (
                (found.Summary.ClusterId, found.Summary.Scope) != (summary.ClusterId, summary.Scope)
                || (
                    BackupPlan.HasRange(options)
                    && !earlier.Sections.Select(s => s.Range).SequenceEqual(content.Sections.Select(s => s.Range))
                )
            )
                throw new BackupException(
                    $"{files} is an unfinished backup of another cluster or other keys: choose another name"
                );
            var blocker = timeline.CheckInHistory(found.Summary.Mark, found.Summary.Timestamp);
            blocker ??= await FindBlockerAsync(found.Summary, earlier, cancellation);
            options.OnNotice?.Invoke(
                blocker is null ? $"resuming backup {files}" : $"beginning backup {files} again: {blocker}"
            );
            if (blocker is null)
                return (found.Summary, earlier, IsResumed: true);
        }

        if (BackupPlan.HasRange(options) && !options.Force)
            await BackupPlan.CheckTablesAsync(cluster, content, summary.Timestamp, cancellation);
        await files.WriteProgressAsync(summary, content, cancellation);
        if (!await TrySetBarrierAsync(summary, content, cancellation))
            throw new BackupException(
                "garbage collection passed the backup's timestamp before it could begin: raise tikv.gc.life-time"
            );
        if (found is not null)
            await files.DeleteRowsAsync(files.ContentOf(found), cancellation);
        return (summary, content, IsResumed: false);
    }

    /// <summary>Sets the barrier of an unfinished backup, and checks its files.</summary>
    /// <returns>Why it cannot be resumed; null if it can.</returns>
    private async Task<string?> FindBlockerAsync(
        ManifestSummary summary,
        ManifestContent content,
        CancellationToken cancellation
    )
    {
        if (!await TrySetBarrierAsync(summary, content, cancellation))
            return "garbage collection has passed its timestamp";
        // A damaged file fails the probe, too, and that must not end the job.
        var route = options.Route == TransferRoute.Nodes ? TransferRoute.Auto : options.Route;
        using var workers = new BackupWorkerPool(cluster, route, notice: null);
        await workers.ProbeForReadingAsync(files, content.AllFiles(), cancellation);
        try
        {
            await Concurrently.KeepAliveAsync(
                stop => workers.VerifyAsync(files, [.. content.AllFiles()], options.Progress, stop),
                BackupGcBarrier.RenewalInterval,
                () => TrySetBarrierAsync(summary, content, cancellation),
                cancellation
            );
            return null;
        }
        catch (BackupUnreadableException e)
        {
            return e.Message;
        }
    }

    private async Task<bool> TrySetBarrierAsync(
        ManifestSummary summary,
        ManifestContent content,
        CancellationToken cancellation
    ) => BarrierOf(summary, content) is not { } barrier || await barrier.TrySetAsync(cancellation);

    /// <returns>Null if the backup needs no old versions.</returns>
    private BackupGcBarrier? BarrierOf(ManifestSummary summary, ManifestContent content) =>
        content.Sections.Any(s => s.Range.Kind == KeyKind.Transactional)
            ? new BackupGcBarrier(cluster, $"backup-{summary.Timestamp}", summary.Timestamp, _barrierTtl)
            : null;

    private async Task<TransferMeter> CreateMeterAsync(
        ManifestContent content,
        BackupWorkerPool workers,
        CancellationToken cancellation
    )
    {
        var sizes = new Dictionary<ulong, long>();
        foreach (var section in content.Sections)
        {
            foreach (var region in await cluster.ListRegionsAsync(section.Range, cancellation))
                sizes[region.Region.Id] = (long)(region.Statistics?.ApproximateSize ?? 0);
        }

        var stores = await cluster.Admin.Stores.ListAsync(cancellation);
        var rate = options.BytesPerSecond
            ?? Math.Max(
                BackupOptions.DefaultBytesPerSecondPerStore * stores.Count,
                BackupOptions.DefaultBytesPerSecondPerCore * workers.Cores
            );
        return new TransferMeter(options.Progress, "back up", sizes.Values.Sum(), rate);
    }
}
