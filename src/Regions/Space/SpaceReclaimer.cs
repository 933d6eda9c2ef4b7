using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Regions.Apply;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Engines;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Regions.Space;

/// <summary>One step of a <see cref="SpaceReclaimer"/>.</summary>
/// <param name="PauseRatio">How long to pause afterwards, as a multiple of the time that the step took.</param>
/// <param name="Run">
/// Blocks on disk I/O. Throws the exceptions of the engines, and <see cref="StorageException"/> if there is too little
/// free space. Later steps can run nevertheless.
/// </param>
/// <param name="CanWait">True if the next round may begin before this step and those after it have run.</param>
internal sealed record ReclaimStep(int PauseRatio, Action Run, bool CanWait = false);

/// <summary>
/// Reclaims the disk space of deleted data. RocksDB does that only as a side effect of further writes, which a full
/// disk refuses. The reclaimer works in rounds, on the store's own files: it writes nothing to Raft. See "Returning
/// disk space" in docs/internals/architecture.md. Has no clock. Enumerating the steps blocks on disk I/O, too. Not
/// thread-safe.
/// </summary>
/// <param name="cancellationToken">
/// Ends the running step soon, with an <see cref="OperationCanceledException"/>.
/// </param>
internal sealed class SpaceReclaimer(
    StoreEngines engines,
    ISpaceReclaimerHost host,
    CancellationToken cancellationToken
)
{
    private const int UrgentPause = 2;
    private const int BackgroundPause = 9;

    /// <summary>Smaller WALs are not worth a flush.</summary>
    private const long MinLogBytes = 4 << 20;

    private const int RoundsBeforeRetry = 8;

    /// <summary>
    /// Deletions in the journal don't change its files, so its garbage is also estimated at this interval, unless it
    /// has had no request.
    /// </summary>
    private const int RoundsBetweenJournalEstimates = 4;

    private readonly CompactionPlanner _plan = new();
    private readonly Dictionary<EngineFiles, long> _logBytes = [];
    private long _round;
    private bool _isDiskFull;
    private long _journalWritten;
    private (long TableBytes, long Requests, long GarbageBytes) _journal;

    /// <summary>The size of the SST files and WALs of both engines, in bytes.</summary>
    public long UsedBytes => SizeOf(engines.Data.Files) + SizeOf(engines.Journal.Files);

    private SstGarbageScanner Space => engines.Data.Space;

    /// <summary>Returns the steps of the next round. Each must run before the next one is taken.</summary>
    public IEnumerable<ReclaimStep> Round()
    {
        _round++;
        _isDiskFull = host.FreeBytes() < host.ReserveBytes;
        Update();
        // The journal comes first: nearly all of it is garbage, so it needs little free space, and makes space for the
        // rest.
        yield return new(UrgentPause, () => FlushIfDue(engines.Journal.Files));
        yield return new(UrgentPause, () => CompactJournalIfDue());
        yield return new(UrgentPause, () => FlushIfDue(engines.Data.Files));

        var due = _plan
            .Ranges.Select(range => (Range: range, Priority: range.UrgencyAt(Space.Expiry.Before, _isDiskFull)))
            .Where(s => s.Priority != ScanPriority.None)
            .ToLookup(s => s.Priority, s => s.Range);
        foreach (var range in due[ScanPriority.Removed])
            yield return new(UrgentPause, () => SizeScan(range));
        foreach (
            var chunk in engines.Data.Damage is null ? _plan.FindChunks(engines.Data.Files.TableBytes, _isDiskFull) : []
        )
        {
            if (
                chunk.TrueForAll(s =>
                    s.RetryRound <= _round && (s.SizeScan!.GarbageBytes <= 0 || !Space.HasSnapshotBefore(s.Sequence))
                )
            )
                yield return new(UrgentPause, () => Compact(chunk));
        }

        foreach (var range in due[ScanPriority.Written].Concat(due[ScanPriority.Unknown]))
            yield return new(BackgroundPause, () => SizeScan(range), CanWait: true);
    }

    /// <summary>
    /// Returns steps that compact all files of both engines, whether they seem to have garbage or not.
    /// </summary>
    public List<ReclaimStep> CompactEverything()
    {
        Update();
        var data = engines.Data.Files;
        var journal = engines.Journal.Files;
        List<Action> steps = [() => Rewrite(journal, engines.Journal.Compact), () => Rewrite(data, Space.CompactLocal)];
        var start = ByteString.Empty;
        var bytes = 0L;
        foreach (var range in _plan.Ranges)
        {
            range.RequestSizeScan();
            bytes += Space.FileBytes(range.Start, range.End);
            if (bytes < CompactionPlanner.ChunkBytes && !range.End.IsEmpty)
                continue;
            var from = start;
            steps.Add(() => CompactData(from, range.End));
            start = range.End;
            bytes = 0;
        }

        return steps.ConvertAll(step => new ReclaimStep(PauseRatio: 0, step));
    }

    private static long SizeOf(EngineFiles files) => files.TableBytes + files.LogBytes;

    private void Update()
    {
        if (host.Regions is not { } regions)
            return;
        Space.Expiry = host.Expiry;
        var isFirst = _plan.Ranges.Count == 0;
        _plan.Update(regions, host.Changes.Take(), Space.TakeDeletedRanges());
        if (!isFirst)
            return;
        foreach (var range in _plan.Ranges)
            SavedSizeScans.Restore(engines.Data, range);
    }

    private void FlushIfDue(EngineFiles files)
    {
        var before = _logBytes.GetValueOrDefault(files);
        var bytes = files.LogBytes;
        _logBytes[files] = bytes;
        // The logs are smaller than before if there was a flush meanwhile.
        if (
            bytes < MinLogBytes
            || !(_isDiskFull || SpaceRange.HasQuiesced(bytes >= before ? bytes - before : bytes, bytes))
        )
            return;
        CheckRoom(files);
        files.Flush();
        _logBytes[files] = 0;
    }

    private void CompactJournalIfDue()
    {
        var journal = engines.Journal;
        var tableBytes = journal.Files.TableBytes;
        var written = journal.Statistics.Bytes;
        var recent = written - _journalWritten;
        _journalWritten = written;
        if (!CompactionPlanner.IsWorthCompacting(tableBytes, tableBytes, tableBytes, _isDiskFull))
            return;
        var requests = journal.Statistics.Requests;
        var mayHaveDeleted = requests != _journal.Requests && _round % RoundsBetweenJournalEstimates == 0;
        if (tableBytes != _journal.TableBytes || mayHaveDeleted)
            _journal = (tableBytes, requests, journal.EstimateGarbage());
        if (
            !CompactionPlanner.IsWorthCompacting(_journal.GarbageBytes, tableBytes, tableBytes, _isDiskFull)
            || !(_isDiskFull || SpaceRange.HasQuiesced(recent, _journal.GarbageBytes))
        )
            return;
        // If the compaction fails, the next regular estimate finds the garbage again.
        _journal = (tableBytes, Requests: -1, GarbageBytes: 0);
        var before = SizeOf(journal.Files);
        Rewrite(journal.Files, journal.Compact);
        host.Compacted("the journal", before, SizeOf(journal.Files));
    }

    private void SizeScan(SpaceRange range)
    {
        try
        {
            // Read the MVCC statistics first, so that a concurrent write counts twice rather than not at all.
            var stats = engines.Data.ReadApplyState(range.RegionId) is { } state ? MvccStatsUpdates.Of(state) : null;
            range.OnScanned(Space.SizeScan(range.Start, range.End, range.HasDeletions, cancellationToken), stats);
        }
        catch (Exception e) when (DiskErrors.Is(e))
        {
            // Skip the range until it changes. A compaction that hits the same error would stop the engine.
            range.OnScanned(new SizeScanResult { IsFailed = true }, stats: null);
            throw;
        }

        ReportSize(range);
        Save(range);
    }

    private void Compact(List<SpaceRange> chunk)
    {
        var files = engines.Data.Files;
        var start = chunk[0].Start;
        var end = chunk[^1].End;
        var before = SizeOf(files);
        // This has an effect only if the compaction fails.
        chunk.ForEach(range => range.RetryRound = _round + RoundsBeforeRetry);
        CompactData(start, end);
        foreach (var range in chunk)
        {
            range.Compacted();
            // A peer that has become the leader since the size scan has counted the garbage in its estimate.
            ReportSize(range);
            Save(range);
        }

        host.Compacted(
            $"the keys from {KeyText.Brief(start.Span)} to {KeyText.Brief(end.Span)}",
            before,
            SizeOf(files)
        );
    }

    /// <summary>A single region can be far larger than a chunk, so it is compacted in steps.</summary>
    private void CompactData(ByteString start, ByteString end) =>
        Rewrite(engines.Data.Files, mustStop => Space.Compact(start, end, 2 * CompactionPlanner.ChunkBytes, mustStop));

    private void Save(SpaceRange range)
    {
        // A write that finds the disk full would stop the store.
        if (!_isDiskFull)
            SavedSizeScans.Save(engines.Data, range);
    }

    private void ReportSize(SpaceRange range)
    {
        if (range is { RegionId: not 0, MaxSize: { } size })
            host.Counted(range.RegionId, range.Version, size + host.Changes.Of(range.RegionId).Stored);
    }

    /// <summary>
    /// Flushes an engine and runs a compaction. Stops it before it fills the disk, which would stop the store.
    /// </summary>
    /// <param name="compact">Runs the compaction, and returns false if its argument has told it to stop.</param>
    private void Rewrite(EngineFiles files, Func<Func<bool>, bool> compact)
    {
        var floor = CheckRoom(files);
        files.Flush();
        if (compact(() => cancellationToken.IsCancellationRequested || host.FreeBytes() < floor))
            return;
        cancellationToken.ThrowIfCancellationRequested();
        throw NoRoom();
    }

    /// <summary>Checks that there is space for a flush.</summary>
    /// <returns>The free space that must remain for the engines' other writes, in bytes.</returns>
    private long CheckRoom(EngineFiles files)
    {
        var free = host.FreeBytes();
        var floor = Math.Min(free, host.ReserveBytes) / 4;
        return free - files.BufferedBytes >= floor ? floor : throw NoRoom();
    }

    private StorageException NoRoom() =>
        new(
            $"the disk of {engines.Directory} has too little free space to rewrite the remaining data: "
                + "delete more keys, free some space, or make the disk larger"
        );
}
