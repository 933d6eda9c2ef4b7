using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.SafePoints;
using TiKvActors.Placement.Tables;
using TiKvActors.Placement.Versions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using Change = TiKvActors.Protocol.ChangeLogBackupRequest.Types.Change;
using State = TiKvActors.Protocol.LogBackupStatus.Types.State;

namespace TiKvActors.Placement.Backups;

/// <summary>
/// Keeps the log backup tasks with their checkpoints and GC barriers, and decides which ones PD's node runs. The next
/// incarnation of PD resumes them at their checkpoints. Records are replaced, not changed, so responses may share them.
/// </summary>
internal sealed class LogBackupTable(
    ClusterInfo cluster,
    KeyspaceTable keyspaces,
    SafePointTable safePoints,
    ClusterVersionTable versions,
    LocationMonitor locations
)
{
    private const int MaxTasks = 16;
    private const int MaxTextLength = 500;
    private const long RetryMillis = 10_000;

    private readonly SortedDictionary<string, LogBackupRecord> _logBackups = new(StringComparer.Ordinal);

    /// <summary>
    /// The creation times of the tasks that run on this incarnation's node. A new task may have the name of a removed
    /// one.
    /// </summary>
    private readonly Dictionary<string, long> _running = [];
    private readonly Dictionary<string, long> _retryAt = [];

    /// <summary>The loss for which each task was last restarted. A task checks its files when it starts.</summary>
    private readonly Dictionary<string, LogLoss> _restartedFor = [];

    /// <summary>The timestamp of a flush that the node has yet to be told of; 0 if none.</summary>
    private ulong _flushTo;

    public IReadOnlyCollection<LogBackupRecord> All => _logBackups.Values;

    /// <summary>The tasks that still run, although they were paused or removed.</summary>
    private IEnumerable<string> Stopping => _running.Keys.Where(name => FindRunning(name) is not { IsPaused: false });

    public void List(ListLogBackupsRequest request, PdCall<ListLogBackupsResponse> call)
    {
        call.Response.Stopping.AddRange(Stopping);
        if (request.FlushTo != 0)
            _flushTo = request.FlushTo;
        foreach (var task in All.Where(task => request.CheckedAfter != 0 && task.Progress.RestorableFrom != 0))
            call.Response.IsChecking |= !locations.EnsureReadAfter(task.Spec.Location, request.CheckedAfter);
        call.Response.LogBackups.AddRange(
            All.Select(WithLoss)
                .Select(task => new LogBackupStatus
                {
                    Record = task,
                    LagMillis = LagOf(task, call.Wall),
                    State = task switch
                    {
                        { IsPaused: true } => State.Paused,
                        { Progress.Error.Length: > 0 } => State.Failing,
                        { Progress.RestorableFrom: 0 } => State.Starting,
                        _ => State.Running,
                    },
                })
        );
    }

    public void Create(CreateLogBackupRequest request, PdCall<LogBackupResponse> call)
    {
        var spec = request.Spec;
        var reason = BackupValidation.Validate(spec) ?? BackupValidation.CheckVersion(spec.Location, versions.Version);
        if (reason is not null)
            call.FailInvalid(reason);
        else if (
            cluster.ApiVersion == APIVersion.V1Ttl
            || (cluster.ApiVersion == APIVersion.V1 && cluster.KeyKind == KeyKind.Raw)
        )
            call.FailInvalid("this cluster has only raw keys, which have no history for a log");
        else if (
            spec.Keyspace.Length > 0
            && (cluster.ApiVersion != APIVersion.V2 || !keyspaces.CanBackUp(spec.Keyspace))
        )
            call.FailNoKeyspace(spec.Keyspace);
        else if (_logBackups.TryGetValue(spec.Name, out var existing) && !existing.Spec.Equals(spec))
            call.Fail(
                ErrorType.DuplicatedEntry,
                $"log backup task {spec.Name} already exists with other options: stop it, or choose another name"
            );
        else if (existing is null && _logBackups.Count >= MaxTasks)
            call.FailInvalid($"a cluster can have at most {MaxTasks} log backup tasks");
        else if (existing is null)
            call.Events.Add(
                EventOf(
                    new LogBackupRecord
                    {
                        Spec = spec,
                        CreatedAt = call.Wall,
                        Progress = new LogBackupProgress(),
                    }
                )
            );
    }

    public void Update(ChangeLogBackupRequest request, PdCall<LogBackupResponse> call)
    {
        _retryAt.Remove(request.Name);
        _restartedFor.Remove(request.Name);
        if (!_logBackups.TryGetValue(request.Name, out var task))
            call.Fail(ErrorType.EntryNotFound, $"there is no log backup task named {request.Name}");
        else if (request.Change is Change.Pause or Change.Resume)
            call.Events.Add(EventOf(new LogBackupRecord(task) { IsPaused = request.Change == Change.Pause }));
        else if (request.Change == Change.Remove)
            call.Events.AddRange([
                new LogBackupChanged { Name = request.Name },
                safePoints.RemoveBarrier(BarrierOf(task)).Event!,
            ]);
        else
            call.FailInvalid($"{(int)request.Change} is not a change of a log backup task");
    }

    /// <summary>Returns what the node has to stop, flush and start.</summary>
    public IReadOnlyList<BackupDirective> TakeOrders(long wall)
    {
        List<BackupDirective> orders = [.. Stopping.Select(name => new StopLogBackup(name))];
        if (_flushTo != 0)
            orders.Add(new FlushLogBackups(_flushTo));
        _flushTo = 0;
        foreach (var (name, task) in _logBackups)
        {
            if (locations.FindLoss(task) is { RestorableFrom: 0 } loss && _restartedFor.GetValueOrDefault(name) != loss)
            {
                _restartedFor[name] = loss;
                orders.Add(new StopLogBackup(name));
            }

            if (!task.IsPaused && wall >= _retryAt.GetValueOrDefault(name) && _running.TryAdd(name, task.CreatedAt))
                orders.Add(new RunLogBackup(task));
        }

        return orders;
    }

    /// <summary>
    /// Records a task's progress, and moves its GC barrier. The barrier expires when the lag reaches the task's limit.
    /// </summary>
    public PdDecision NoteProgress(LogBackupProgressed report, long wall)
    {
        if (FindRunning(report.Name) is not { } task)
            return PdDecision.Reply(cluster.OkHeader());
        var progress = new LogBackupProgress(report.Progress)
        {
            WaitingFor = Cut(report.Progress.WaitingFor),
            Error = Cut(report.Progress.Error),
        };
        if (progress.Equals(task.Progress))
            return PdDecision.Reply(cluster.OkHeader());

        task = new LogBackupRecord(task) { Progress = progress };
        var ttlSeconds = (task.Spec.MaxGcLagMillis - LagOf(task, wall)) / 1000;
        // A barrier is refused if the lag is beyond the limit already.
        var barrier =
            progress.Checkpoint == 0
                ? null
                : safePoints.SetBarrier(BarrierOf(task), progress.Checkpoint, ttlSeconds, wall).Event;
        return new PdDecision(cluster.OkHeader(), barrier is null ? [EventOf(task)] : [EventOf(task), barrier]);
    }

    public PdDecision NoteEnd(LogBackupEnded report, long wall)
    {
        var decision = PdDecision.Reply(cluster.OkHeader());
        if (report.Error is { } error && FindRunning(report.Name) is { } task)
        {
            _retryAt[report.Name] = wall + RetryMillis;
            decision = NoteProgress(
                new LogBackupProgressed(
                    report.Name,
                    new LogBackupProgress(task.Progress) { Error = error, WaitingFor = "" }
                ),
                wall
            );
        }

        _running.Remove(report.Name);
        return decision;
    }

    public void Apply(LogBackupChanged changed)
    {
        if (changed.Record is { } task)
            _logBackups[changed.Name] = task;
        else
            _logBackups.Remove(changed.Name);
    }

    /// <summary>Returns a task's record with only the times that its files can still restore.</summary>
    private LogBackupRecord WithLoss(LogBackupRecord task)
    {
        if (locations.FindLoss(task) is not { } loss)
            return task;
        var corrected = task.Clone();
        corrected.Progress.RestorableFrom = loss.RestorableFrom;
        // A later beginning may be the work of the task itself, which is deleting what has expired.
        if (loss.RestorableFrom == 0)
            corrected.Progress.NoteLostFiles();
        return corrected;
    }

    private LogBackupRecord? FindRunning(string name) =>
        _running.TryGetValue(name, out var createdAt)
        && _logBackups.GetValueOrDefault(name) is { } task
        && task.CreatedAt == createdAt
            ? task
            : null;

    private static long LagOf(LogBackupRecord task, long wall) =>
        Math.Max(
            0,
            wall
                - (
                    task.Progress.Checkpoint == 0
                        ? task.CreatedAt
                        : TimestampLayout.Physical((long)task.Progress.Checkpoint)
                )
        );

    private static string BarrierOf(LogBackupRecord task) => $"feed-{task.Spec.Name}";

    private static string Cut(string text) => string.Concat(text.EnumerateRunes().Take(MaxTextLength));

    private static LogBackupChanged EventOf(LogBackupRecord task) => new() { Name = task.Spec.Name, Record = task };
}
