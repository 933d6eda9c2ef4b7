using Google.Protobuf;
using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Schedulers;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;

namespace TiKvActors.Placement.Scheduling;

/// <summary>
/// Does PD's periodic work: times out operators, and runs the patrol and the schedulers that are due. Compare PD's
/// pkg/schedule/coordinator.go.
/// </summary>
internal sealed class Coordinator(
    StoreTable stores,
    RegionTable regions,
    OperatorTable operators,
    SchedulerTable schedulers,
    ClusterViewFactory views,
    OperatorController controller,
    RegionPatrol patrol
)
{
    /// <summary>The maximum number of operators that a scheduler begins in one run.</summary>
    private const int MaxOperatorsPerRun = 64;

    /// <summary>The fraction of the regions whose leaders must have reported before schedulers run.</summary>
    private const double MinReportedRatio = 0.8;

    /// <summary>How long schedulers wait for these reports.</summary>
    private static readonly TimeSpan _maxWaitForReports = TimeSpan.FromMinutes(5);

    /// <summary>
    /// PD schedules several times per second. After a pause of this length, its process was suspended.
    /// </summary>
    private static readonly TimeSpan _minSuspension = TimeSpan.FromSeconds(5);

    private TimeSpan? _lastRun;

    /// <param name="wall">Unix milliseconds.</param>
    /// <param name="isRecovering">
    /// Whether regions are being recovered. Only repairs and leader transfers begin then.
    /// </param>
    /// <returns>The events to persist before the new steps are sent.</returns>
    public IReadOnlyList<IMessage> Run(TimeSpan now, long wall, uint clusterVersion, bool isRecovering, Random random)
    {
        NoteTime(now);
        _lastRun = now;
        var events = new List<IMessage>();
        events.AddRange(schedulers.RemovalsFor(stores));
        operators.Expire(regions, now);
        views.RefreshExpectedChanges();
        var view = views.Cached(now);
        view.Splits.Update(view, clusterVersion);
        patrol.Run(events, mergesRegions: !isRecovering, now);
        views.LeaderConstraints = schedulers.LeaderRulesAt(stores, wall);
        if (ReassignCopysets(now) is { } changed)
        {
            // The schedulers run again when the event has been applied.
            events.Add(changed);
            return events;
        }

        foreach (var scheduler in schedulers.All.Where(s => s.PausedUntil <= wall && s.DueAt <= now))
        {
            if (WaitReason(scheduler.Algorithm, isRecovering, now) is { } reason)
                scheduler.RecordWait(reason);
            else
                Run(scheduler, events, now, random);
        }

        return events;
    }

    /// <summary>
    /// Detects that PD's process was suspended. This time doesn't count as store downtime, because PD could not receive
    /// heartbeats.
    /// </summary>
    public void NoteTime(TimeSpan now)
    {
        stores.NoteStart(now);
        if (now - _lastRun is not { } gap || gap < _minSuspension)
            return;
        stores.SkipSuspension(gap);
        operators.SkipSuspension(gap);
        _lastRun = now;
    }

    /// <returns>Null if the copysets stay as they are.</returns>
    private CopysetsChanged? ReassignCopysets(TimeSpan now)
    {
        var view = views.Cached(now);
        var isEnabled = schedulers.Find(new Scheduler { Name = CopysetScheduler.Name }) is not null;
        var wanted = isEnabled ? new CopysetAssigner(view).Assign() : [];
        return wanted.SequenceEqual(view.Copysets.All) ? null : new CopysetsChanged { Copysets = { wanted } };
    }

    /// <returns>Null if the scheduler may run.</returns>
    private string? WaitReason(IScheduler scheduler, bool isRecovering, TimeSpan now)
    {
        if (isRecovering && scheduler.Limit != ScheduleLimitKind.Leader)
            return "it waits for the end of an unsafe recovery";
        // These two don't compare the stores.
        return scheduler is EvictLeader or GrantLeader || KnowsLeaders(now)
            ? null
            : $"it waits, because the leaders of only {regions.CountWithLeader} of {regions.Count} regions have "
                + "reported since PD started";
    }

    /// <summary>
    /// Returns whether enough leaders have reported since PD started. Before that, a store whose leaders haven't
    /// reported would seem to have none.
    /// </summary>
    private bool KnowsLeaders(TimeSpan now) =>
        regions.CountWithLeader >= MinReportedRatio * regions.Count || stores.Uptime(now) > _maxWaitForReports;

    private void Run(ActiveScheduler scheduler, List<IMessage> events, TimeSpan now, Random random)
    {
        var begun = 0;
        var finding = "";
        for (; begun < MaxOperatorsPerRun; begun++)
        {
            var view = views.Cached(now, ignoresPauses: scheduler.Algorithm is EvictLeader);
            var (setting, limit) = LimitOf(scheduler.Algorithm.Limit, view.Config);
            if (operators.Count(scheduler.Algorithm.Limit) >= limit)
            {
                finding =
                    limit == 0
                        ? $"it moves nothing, because {setting} is 0"
                        : $"{limit} operators are running, as {setting} allows";
                break;
            }

            var proposal = scheduler.Algorithm.Next(view, random);
            finding = proposal.Finding;
            if (proposal.Goal is not { } goal)
                break;
            controller.Begin(goal, events, now);
        }

        // A scheduler that waits for its own moves must not pause, or the stores would be idle when these end.
        var isMoving = scheduler.Algorithm is BalanceRegion && operators.Count(ScheduleLimitKind.Region) > 0;
        scheduler.RecordRun(finding, begun > 0 || isMoving, now);
    }

    private static (string Setting, int Limit) LimitOf(ScheduleLimitKind limit, SchedulingConfig config) =>
        limit switch
        {
            ScheduleLimitKind.Leader => ("leader-schedule-limit", config.LeaderScheduleLimit),
            ScheduleLimitKind.Region => ("region-schedule-limit", config.RegionScheduleLimit),
            ScheduleLimitKind.Replica => ("replica-schedule-limit", config.ReplicaScheduleLimit),
            ScheduleLimitKind.Hot => ("hot-region-schedule-limit", config.HotRegionScheduleLimit),
            ScheduleLimitKind.Merge => ("merge-schedule-limit", config.MergeScheduleLimit),
            _ => ("", int.MaxValue),
        };
}
