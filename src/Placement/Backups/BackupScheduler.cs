using Google.Protobuf;
using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Tables;
using TiKvActors.Placement.Versions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using Change = TiKvActors.Protocol.ChangeBackupScheduleRequest.Types.Change;
using State = TiKvActors.Protocol.BackupScheduleStatus.Types.State;

namespace TiKvActors.Placement.Backups;

/// <summary>
/// Keeps the backup schedules, and decides when their backups begin, are retried, and are abandoned. A backup's name is
/// durable before its first attempt, so the next incarnation of PD resumes it. Records are replaced, not changed, so
/// responses may share them.
/// </summary>
internal sealed class BackupScheduler(
    ClusterInfo cluster,
    KeyspaceTable keyspaces,
    TimelineTable timeline,
    LocationMonitor locations,
    ClusterVersionTable versions
)
{
    private const int MaxSchedules = 64;
    private const int MaxRunning = 2;
    private const int MaxHistory = 10;
    private const int MaxErrorLength = 500;

    /// <summary>
    /// After this many failures a new backup replaces the current one, whose own files may be the cause.
    /// </summary>
    private const int MaxAttempts = 5;

    private const long FirstBackoffMillis = 5_000;
    private const long MaxBackoffMillis = 600_000;

    /// <summary>The minimum time before a backup counts as overdue, whatever its schedule's interval.</summary>
    private const long GraceMillis = 600_000;

    private readonly SortedDictionary<string, BackupScheduleRecord> _schedules = new(StringComparer.Ordinal);

    /// <summary>The attempts that run on this incarnation's node, by the name of their backup. Not durable.</summary>
    private readonly Dictionary<string, Attempt> _running = [];

    public IReadOnlyCollection<BackupScheduleRecord> All => _schedules.Values;

    /// <summary>The backups that still run, although their schedule was paused or removed.</summary>
    private IEnumerable<string> Stopping => _running.Keys.Where(name => OwnerOf(name) is null);

    public void List(ListBackupSchedulesRequest request, PdCall<ListBackupSchedulesResponse> call)
    {
        call.Response.Schedules.AddRange(All.Select(schedule => StatusOf(schedule, call.Wall)));
        call.Response.Stopping.AddRange(Stopping.Select(name => _running[name].Schedule));
        call.Response.Locations.AddRange(locations.All);
        call.Response.NowMillis = call.Wall - timeline.Lead;
    }

    public void Add(AddBackupScheduleRequest request, PdCall<BackupScheduleResponse> call)
    {
        var spec = request.Spec;
        var reason = BackupValidation.Validate(spec, call.Wall)
            ?? BackupValidation.CheckVersion(spec.Location, versions.Version);
        if (reason is not null)
            call.FailInvalid(reason);
        else if (
            spec.Keyspace.Length > 0
            && (cluster.ApiVersion != APIVersion.V2 || !keyspaces.CanBackUp(spec.Keyspace))
        )
            call.FailNoKeyspace(spec.Keyspace);
        else if (_schedules.TryGetValue(spec.Name, out var existing) && existing.Spec.Equals(spec))
            call.Response.Schedule = StatusOf(existing, call.Wall);
        else if (existing is not null)
            call.Fail(
                ErrorType.DuplicatedEntry,
                $"backup schedule {spec.Name} already exists: to change it, remove it and add it again"
            );
        // A restore adds its schedules paused. They keep their expressions, as stored ones do.
        else if (!request.IsPaused && CronDays.AreAmbiguous(spec.Cron))
            call.FailInvalid($"the cron expression \"{spec.Cron}\" {CronDays.Problem}. {CronDays.Advice}");
        else if (_schedules.Count >= MaxSchedules)
            call.FailInvalid($"a cluster can have at most {MaxSchedules} backup schedules");
        else
            Record(
                new BackupScheduleRecord
                {
                    Spec = spec,
                    AddedAt = call.Wall,
                    IsPaused = request.IsPaused,
                    NextAt = NextTime(spec.Cron, call.Wall),
                },
                call
            );
    }

    public void Update(ChangeBackupScheduleRequest request, PdCall<BackupScheduleResponse> call)
    {
        if (_schedules.GetValueOrDefault(request.Name)?.Clone() is not { } schedule)
        {
            call.Fail(ErrorType.EntryNotFound, $"there is no backup schedule named {request.Name}");
            return;
        }

        switch (request.Change)
        {
            case Change.Run:
                schedule.RetryAt = 0;
                if (schedule.Current is null)
                    BeginRun(schedule, call.Wall);
                break;
            case Change.Pause:
                schedule.IsPaused = true;
                // A backup that is stopped counts as missed.
                if (schedule.Current is { } stopped)
                {
                    stopped.Error = "the schedule was paused";
                    schedule.NextAt = call.Wall;
                }
                EndRun(schedule, call.Wall);
                break;
            case Change.Resume:
                if (schedule.IsPaused)
                {
                    schedule.IsPaused = false;
                    schedule.ResumedAt = call.Wall;
                    schedule.RetryAt = 0;
                }
                break;
            case Change.Remove:
                call.Events.Add(new BackupScheduleChanged { Name = request.Name });
                return;
            default:
                call.FailInvalid($"{(int)request.Change} is not a change of a backup schedule");
                return;
        }

        Record(schedule, call);
    }

    /// <summary>Starts the backups that are due. One backup makes up for all that a schedule has missed.</summary>
    public void BeginDue(List<IMessage> events, long wall)
    {
        foreach (var schedule in All.Where(s => IsDue(s, wall)).Select(s => s.Clone()))
        {
            BeginRun(schedule, wall);
            events.Add(EventOf(schedule));
        }
    }

    /// <summary>Returns the attempts that the node has to stop, and those that it has to start.</summary>
    public IReadOnlyList<BackupDirective> TakeOrders(long wall)
    {
        List<BackupDirective> orders = [.. Stopping.Select(name => new StopBackup(name))];
        var waiting = All.Where(s => s.Current is { } run && !_running.ContainsKey(run.Name) && wall >= s.RetryAt);
        foreach (
            var schedule in waiting
                .OrderBy(s => Math.Max(s.Current.StartedAt, s.RetryAt))
                .Take(MaxRunning - _running.Count)
        )
        {
            _running.Add(schedule.Current.Name, new Attempt(schedule.Spec.Name, new BackupRunProgress()));
            orders.Add(
                new StartBackup(schedule.Current.Name, schedule.Spec, SeriesOf(schedule.Spec, wall))
                {
                    HasEarlierBackup = schedule.LastGood is not null,
                }
            );
        }

        return orders;
    }

    public PdDecision NoteProgress(BackupProgressed report)
    {
        if (_running.TryGetValue(report.Name, out var attempt))
            _running[report.Name] = attempt with { Progress = report.Progress };
        return PdDecision.Reply(cluster.OkHeader());
    }

    public PdDecision EndAttempt(BackupEnded report, long wall)
    {
        if (!_running.Remove(report.Name) || OwnerOf(report.Name)?.Clone() is not { Current: var run } schedule)
            return PdDecision.Reply(cluster.OkHeader());
        run.MergeFrom(report.Outcome);
        run.Error = string.Concat(report.Outcome.Error.EnumerateRunes().Take(MaxErrorLength));
        if (run.IsComplete)
        {
            schedule.LastGood = run;
            schedule.Failures = 0;
            schedule.LastError = "";
            schedule.RetryAt = 0;
        }
        else
        {
            schedule.RetryAt =
                wall + (long)Math.Min(FirstBackoffMillis * Math.Pow(2, schedule.Failures), MaxBackoffMillis);
            schedule.LastError = run.Error;
            schedule.Failures++;
            run.FailedAttempts++;
        }

        // A failed backup is also replaced by the next one, which has newer data.
        if (run.IsComplete || run.FailedAttempts >= MaxAttempts || schedule.RetryAt >= schedule.NextAt)
            EndRun(schedule, wall);
        return new PdDecision(cluster.OkHeader(), [EventOf(schedule)]);
    }

    public void Apply(BackupScheduleChanged changed)
    {
        if (changed.Record is { } schedule)
            _schedules[changed.Name] = schedule;
        else
            _schedules.Remove(changed.Name);
    }

    /// <summary>Returns PD's time at which a schedule is due next. A cron expression uses wall-clock time.</summary>
    private long NextTime(string cron, long after) =>
        Math.Min(CronSchedule.Never, CronSchedule.Next(cron, after - timeline.Lead) + timeline.Lead);

    /// <summary>Returns a series in which jumps of PD's clock don't count towards the age of backups.</summary>
    private ScheduledBackupSeries SeriesOf(BackupScheduleSpec spec, long wall)
    {
        var keepMillis = timeline.Read().WithJumps(spec.KeepMillis, wall);
        return new ScheduledBackupSeries(cluster.Id, new BackupScheduleSpec(spec) { KeepMillis = keepMillis });
    }

    /// <summary>Returns a copy for display, with wall-clock times instead of PD's times.</summary>
    private BackupScheduleRecord WithWallClockTimes(BackupScheduleRecord schedule)
    {
        var known = timeline.Read();
        var shown = new BackupScheduleRecord(schedule) { AddedAt = WallClockTime(schedule.AddedAt) };
        foreach (var run in shown.History.Append(shown.Current).Append(shown.LastGood).OfType<BackupRun>())
        {
            run.StartedAt = WallClockTime(run.StartedAt);
            run.EndedAt = WallClockTime(run.EndedAt);
        }

        return shown;

        long WallClockTime(long pdTime) => known.TimeOf(Timeline.FirstTimestampOf(pdTime));
    }

    private static bool IsDue(BackupScheduleRecord schedule, long wall) =>
        schedule is { IsPaused: false, Current: null }
        && wall >= (schedule.Failures > 0 ? schedule.RetryAt : schedule.NextAt);

    private bool IsOverdue(BackupScheduleRecord schedule, long wall)
    {
        var due = NextTime(
            schedule.Spec.Cron,
            Math.Max(schedule.LastGood?.StartedAt ?? schedule.AddedAt, schedule.ResumedAt)
        );
        return !schedule.IsPaused && wall >= Math.Max(NextTime(schedule.Spec.Cron, due), due + GraceMillis);
    }

    private void BeginRun(BackupScheduleRecord schedule, long wall)
    {
        // Names have whole seconds. They must ascend even if the clock of a new PD node is behind.
        var start = schedule.History is [var last, ..] ? Math.Max(wall, ((last.StartedAt / 1000) + 1) * 1000) : wall;
        schedule.Current = new BackupRun
        {
            Name = new ScheduledBackupSeries(cluster.Id, schedule.Spec).NameAt(start),
            StartedAt = start,
        };
        schedule.NextAt = NextTime(schedule.Spec.Cron, wall);
    }

    private static void EndRun(BackupScheduleRecord schedule, long wall)
    {
        if (schedule.Current is not { } run)
            return;
        run.EndedAt = Math.Max(wall, run.StartedAt);
        schedule.Current = null;
        schedule.History.Insert(0, run);
        if (schedule.History.Count > MaxHistory)
            schedule.History.RemoveAt(MaxHistory);
    }

    private BackupScheduleRecord? OwnerOf(string backup) =>
        All.FirstOrDefault(schedule => schedule.Current?.Name == backup);

    private void Record(BackupScheduleRecord schedule, PdCall<BackupScheduleResponse> call)
    {
        call.Response.Schedule = StatusOf(schedule, call.Wall);
        call.Events.Add(EventOf(schedule));
    }

    private static BackupScheduleChanged EventOf(BackupScheduleRecord schedule) =>
        new() { Name = schedule.Spec.Name, Record = schedule };

    private BackupScheduleStatus StatusOf(BackupScheduleRecord recorded, long wall)
    {
        var schedule = new BackupScheduleRecord(recorded) { LastGood = locations.FindLastGood(recorded) };
        var progress = schedule.Current is { } run ? _running.GetValueOrDefault(run.Name)?.Progress : null;
        var state = schedule switch
        {
            _ when progress is not null => State.Running,
            { IsPaused: true, Current: null } => State.Paused,
            { Failures: > 0 } => State.Failing,
            { Current: not null } => State.Waiting,
            _ => State.Idle,
        };
        var nextAt = schedule.IsPaused ? 0 : schedule.NextAt;
        if (state == State.Failing)
            nextAt = Math.Max(schedule.RetryAt, wall);
        return new BackupScheduleStatus
        {
            Record = WithWallClockTimes(schedule),
            State = state,
            Progress = progress,
            MissingBackup = Equals(schedule.LastGood, recorded.LastGood) ? "" : recorded.LastGood.Name,
            IsOverdue = IsOverdue(schedule, wall),
            NextAt = nextAt == 0 ? 0 : nextAt - timeline.Lead,
        };
    }

    private sealed record Attempt(string Schedule, BackupRunProgress Progress);
}
