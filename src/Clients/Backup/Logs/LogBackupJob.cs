using System.Diagnostics;
using System.Runtime.CompilerServices;
using Google.Protobuf;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Jobs;
using TiKvActors.Client;
using TiKvActors.Client.Watches;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Backup.Logs;

/// <summary>
/// Runs a log backup task: watches its keys, and writes their changes to its log. If changes are lost, the log gets a
/// gap and a new full backup.
/// </summary>
/// <param name="report">Gets the progress once it is durable, one call at a time.</param>
internal sealed class LogBackupJob(
    BulkClient cluster,
    BackupLocation location,
    LogBackupRecord task,
    BackupKey? key,
    Action<LogBackupProgress> report
)
{
    private static readonly TimeSpan _checkpointInterval = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan _retryInterval = TimeSpan.FromSeconds(30);

    private readonly TimeSpan _keepFor = TimeSpan.FromMilliseconds(task.Spec.KeepMillis);
    private readonly LogBackupProgress _progress = task.Progress.Clone();
    private readonly Lock _gate = new();

    private readonly BackupOptions _options = new()
    {
        Keyspace = task.Spec.Keyspace.Length > 0 ? task.Spec.Keyspace : null,
        Kinds = KeyKinds.Transactional,
        Key = key,
    };

    private uint _logNumber = task.Progress.LogNumber;
    private LogFiles _log = location.LogOf(LogFiles.NameOf(task, task.Progress.LogNumber), key);

    /// <summary>
    /// The length of a segment, and the time between the runs of the <see cref="LogBackupRetention"/>.
    /// </summary>
    private TimeSpan Period => TimeSpan.FromTicks(Math.Min(_keepFor.Ticks / 4, TimeSpan.TicksPerHour));

    /// <summary>The interval of the <see cref="CheckpointUnblocker"/>.</summary>
    public TimeSpan UnblockInterval { get; init; } = TimeSpan.FromMinutes(5);

    /// <summary>Returns why the PD nodes don't share the location; null if none objects.</summary>
    public Func<CancellationToken, Task<string?>> ProbeAsync { get; init; } = _ => Task.FromResult<string?>(null);

    /// <summary>Returns a timestamp at which a checkpoint is due, however recent the last one is; 0 if none.</summary>
    public Func<ulong> FlushTo { get; init; } = () => 0;

    /// <summary>Runs until it is cancelled or fails.</summary>
    public async Task RunAsync(CancellationToken cancellation)
    {
        await cluster.Connection.OpenAsync(cancellation);
        await _log.Rows.CheckMutableAsync(cancellation);
        await CheckLocationAsync(cancellation);
        var keys = await FindKeysAsync(cancellation);
        for (var gapReason = await ChooseLogAsync(cancellation); ; )
        {
            using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
            Task? keeping = null;
            var unblocking = UnblockAsync(stop.Token);
            try
            {
                await foreach (
                    var (checkpoint, imports) in WriteAsync(
                        keys,
                        gapReason is null ? _progress.Checkpoint : 0,
                        cancellation
                    )
                )
                {
                    NoteCheckpoint(checkpoint, imports, isFirst: keeping is null, gapReason);
                    keeping ??= KeepAsync(stop.Token);
                    if (!keeping.IsCompleted)
                        continue;
                    await keeping;
                    // PD starts the task again, which then begins another log.
                    throw new BackupException($"a copy of the cluster has also written to log {_log}");
                }
            }
            catch (HistoryLostException e)
            {
                gapReason = e.Reason;
            }
            finally
            {
                await stop.CancelAsync();
                await Task.WhenAll(keeping ?? Task.CompletedTask, unblocking)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                await _log.Rows.DeleteUnlistedAsync();
            }
        }
    }

    /// <summary>
    /// Checks that this node sees the log that the task has written so far. A share that isn't mounted looks like one
    /// whose log was deleted, so only an administrator may begin a new log there.
    /// </summary>
    private async Task CheckLocationAsync(CancellationToken cancellation)
    {
        if (_progress.Checkpoint == 0)
            return;
        var log = location.LogOf(LogFiles.NameOf(task, _progress.LogNumber), key: null);
        var (segments, problems) = await log.ReadSegmentsAsync(cancellation);
        if (segments.Count + problems.Count == 0)
            throw new BackupException(
                $"PD's node doesn't see log {log}: mount the shared storage there. "
                    + $"If the log was deleted, run tkv backup log stop {task.Spec.Name}, and start a new one"
            );
        if (segments.Exists(segment => segment.To >= _progress.Checkpoint))
            return;
        // Either the end of the log is lost, which leaves a gap, or this is a copy on the node's own disk.
        if (await ProbeAsync(cancellation) is { } problem)
            throw new BackupException(
                $"log {log} lacks its last checkpoint on PD's node, and the PD nodes don't share it ({problem})"
            );
    }

    /// <summary>
    /// Switches away from a log that has changes of another history. It stays as it is, so that history can still be
    /// restored.
    /// </summary>
    /// <returns>Why the task can't continue from its checkpoint; null if it can.</returns>
    private async Task<string?> ChooseLogAsync(CancellationToken cancellation)
    {
        for (string? reason = null; ; )
        {
            if (!await HasOtherHistoryAsync(cancellation))
                return reason;
            reason =
                $"{Timeline.Reverted}, or a copy of it has written to the location. "
                + $"The other history stays in log {_log.Name} and its full backups, until you delete them";
            _logNumber++;
            _log = location.LogOf(LogFiles.NameOf(task, _logNumber), key);
        }
    }

    private async Task<bool> HasOtherHistoryAsync(CancellationToken cancellation)
    {
        var (segments, _) = await _log.ReadSegmentsAsync(cancellation);
        if (segments.MaxBy(segment => (segment.To, segment.From)) is not { } last)
            return false;
        var timeline = (await cluster.ClockAsync(cancellation)).Timeline;
        return !last.IsIn(timeline) || segments.Exists(s => !s.IsIn(timeline) && !timeline.HasForgotten(s.To));
    }

    private async Task<WatchedKeys> FindKeysAsync(CancellationToken cancellation)
    {
        var space = cluster.Connection.TxnKeys;
        var none = ByteString.Empty;
        if (_options.Keyspace is not null)
        {
            var sections = (await BackupPlan.CreateAsync(cluster, _options, cancellation)).Content.Sections;
            return new WatchedKeys(space, none, [.. sections.Select(s => (s.Range.Start, s.Range.End))]);
        }

        // Everything around the raw keys, so that later keyspaces are included.
        return new WatchedKeys(
            space,
            none,
            cluster.ApiVersion == APIVersion.V2
                ? [(none, KeyspaceKeys.Raw.Start), (KeyspaceKeys.Raw.End, none)]
                : [(none, none)]
        );
    }

    /// <summary>Writes the log, and returns its checkpoints.</summary>
    /// <param name="from">0 for the present.</param>
    private async IAsyncEnumerable<(WatchCursor Checkpoint, List<Import> Pending)> WriteAsync(
        WatchedKeys keys,
        ulong from,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        while (true)
        {
            var imports = new PendingImports(cluster, keys);
            await foreach (var checkpoint in WatchAsync(imports, from, cancellation))
            {
                from = checkpoint.Timestamp;
                yield return (checkpoint, imports.All);
            }

            await _log.Rows.DeleteUnlistedAsync();
        }
    }

    /// <summary>Writes the log until the pending imports change, and returns its checkpoints.</summary>
    private async IAsyncEnumerable<WatchCursor> WatchAsync(
        PendingImports imports,
        ulong from,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        var writer = from == 0 ? null : NewWriter(from);
        if (writer is null)
            await imports.BeginAsync(cancellation);
        else
            await imports.ResumeAsync(from, _progress.PendingImports, writer, cancellation);
        Stopwatch? written = null;
        ulong? gapFrom = from == 0 ? _progress.Checkpoint : null;
        // A log may have a change twice, so the watch needs no memory for preventing that.
        var options = new WatchOptions
        {
            From = from == 0 ? null : WatchCursor.At(from) with { Era = _progress.Era },
            MaxBufferBytes = 0,
        };
        await foreach (var update in cluster.WatchAsync(imports.KeysToWatch, options, cancellation))
        {
            var isWaiting = update.Kind == UpdateKind.Waiting;
            if (isWaiting)
                Report(progress => progress.WaitingFor = update.WaitingFor);
            if (isWaiting && writer is null)
                continue;

            var mark = update.Cursor!.Value.Timestamp;
            writer ??= NewWriter(mark);
            await writer.AppendAsync(update.Changes, cancellation);
            var isEarly = written?.Elapsed < _checkpointInterval && _progress.RestorableFrom <= _progress.Checkpoint;
            var flushTo = FlushTo();
            var isFlushDue = _progress.Checkpoint < flushTo && flushTo <= mark;
            var isDue = update.Kind == UpdateKind.Progress && (!isEarly || isFlushDue);
            if (!isDue && !isWaiting)
                continue;
            var change = await imports.CheckAsync(mark, cancellation);
            // A log must begin with all pending imports, and a checkpoint must cover the rows of those that have ended.
            var hasAdvanced = from == 0 ? written is not null : mark > from;
            if (change == PendingImports.Change.Ended || (change == PendingImports.Change.Begun && !hasAdvanced))
                yield break;
            if (!isDue && change == PendingImports.Change.None)
                continue;
            // The watch may have waited for a long time. At later checkpoints, the writer looks for its own segment.
            if (written is null)
                await CheckLocationAsync(cancellation);
            written = Stopwatch.StartNew();
            var (summary, content) = await BackupPlan.CreateAsync(cluster, _options, cancellation);
            var timeline = await cluster.MarkAsync(cancellation);
            summary = summary with
            {
                GapFrom = gapFrom,
                PendingImports = imports.All.ConvertAll(import => import.CommitTs),
                Mark = timeline.LastMark,
                Timeline = timeline,
            };
            await writer.CheckpointAsync(mark, summary, content, cancellation);
            yield return update.Cursor.Value;
            if (change == PendingImports.Change.Begun)
                yield break;
        }
    }

    private BackupLogWriter NewWriter(ulong from) =>
        new(_log, from, (ulong)TimestampLayout.Compose((long)Period.TotalMilliseconds, 0));

    private void NoteCheckpoint(WatchCursor cursor, List<Import> imports, bool isFirst, string? gapReason) =>
        Report(progress =>
        {
            var checkpoint = cursor.Timestamp;
            progress.Era = cursor.Era;
            progress.LogNumber = _logNumber;
            progress.Checkpoint = checkpoint;
            progress.WaitingFor = "";
            progress.PendingImports.Clear();
            progress.PendingImports.AddRange(imports);
            if (isFirst)
                progress.Error = "";
            if (isFirst && gapReason is not null)
            {
                progress.RestorableFrom = 0;
                progress.GapEnd = checkpoint;
                progress.GapReason = gapReason;
            }
            else if (
                TimestampLayout.Physical((long)checkpoint) - TimestampLayout.Physical((long)progress.GapEnd)
                > task.Spec.KeepMillis
            )
            {
                progress.GapEnd = 0;
                progress.GapReason = "";
            }
        });

    private void NoteRestorable(ulong from) =>
        Report(progress =>
        {
            if (from == 0 && progress.RestorableFrom != 0)
                progress.NoteLostFiles();
            progress.RestorableFrom = from;
        });

    /// <summary>
    /// Runs log maintenance (full backups and retention) until the log's history diverges. Its failures don't stop the
    /// log.
    /// </summary>
    private async Task KeepAsync(CancellationToken cancellation)
    {
        var keeper = new LogBackupRetention(cluster, location, _log, _options with { Kinds = KeyKinds.All }, _keepFor);
        while (true)
        {
            var error = "";
            try
            {
                if (await HasOtherHistoryAsync(cancellation))
                    return;
                await keeper.TendAsync(NoteRestorable, cancellation);
            }
            catch (TikvException e)
            {
                error = $"cannot create or delete a full backup: {e.Message}";
            }

            Report(progress => progress.Error = error);
            await Task.Delay(error.Length > 0 ? _retryInterval : Period, cancellation);
        }
    }

    private Task UnblockAsync(CancellationToken cancellation) =>
        _options.Keyspace is null && cluster.ApiVersion == APIVersion.V2
            ? new CheckpointUnblocker(cluster, UnblockInterval).RunAsync(() => _progress.Checkpoint, cancellation)
            : Task.CompletedTask;

    private void Report(Action<LogBackupProgress> change)
    {
        lock (_gate)
        {
            change(_progress);
            // A full backup is of use only once the log has reached it.
            var restorableFrom = _progress.RestorableFrom <= _progress.Checkpoint ? _progress.RestorableFrom : 0;
            report(new LogBackupProgress(_progress) { RestorableFrom = restorableFrom });
        }
    }
}
