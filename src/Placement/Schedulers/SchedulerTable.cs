using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Schedulers;

/// <summary>A scheduler that was added, with what it found when it last ran.</summary>
internal sealed class ActiveScheduler(Scheduler description, IScheduler algorithm)
{
    private static readonly TimeSpan _longestPause = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan _shortestPause = TimeSpan.FromMilliseconds(100);
    private TimeSpan _pause;

    public Scheduler Description => description;

    public IScheduler Algorithm => algorithm;

    /// <summary>Unix milliseconds. 0: it is not paused.</summary>
    public long PausedUntil { get; set; }

    /// <summary>The name of its key range; empty if it has none.</summary>
    public string RangeName { get; set; } = "";

    public TimeSpan DueAt { get; private set; }

    public string Finding { get; private set; } = "it has not run yet";

    /// <summary>Records why the scheduler may not run. It stays due.</summary>
    public void RecordWait(string reason) => Finding = reason;

    /// <summary>Records a run. A scheduler that has nothing to do runs less often.</summary>
    public void RecordRun(string finding, bool hasWork, TimeSpan now)
    {
        Finding = finding;
        _pause = hasWork
            ? TimeSpan.Zero
            : TimeSpan.FromTicks(Math.Clamp(_pause.Ticks * 2, _shortestPause.Ticks, _longestPause.Ticks));
        DueAt = now + _pause;
    }
}

/// <summary>
/// The schedulers that run. Those of the configuration file, unless they were removed, and those that were added.
/// Changes are durable.
/// </summary>
internal sealed class SchedulerTable
{
    /// <summary>The names of all schedulers, in the order in which they run.</summary>
    public static IReadOnlyList<string> Names { get; } =
    [
        EvictLeader.Name,
        GrantLeader.Name,
        HotRegionScheduler.Reads,
        HotRegionScheduler.Writes,
        BalanceLeader.Name,
        BalanceRegion.Name,
        ScatterRange.Name,
        CopysetScheduler.Name,
        // A merge needs two regions without an operator, and the shuffles would leave it none.
        RandomMerge.Name,
        ShuffleLeader.Name,
        ShuffleRegion.Name,
    ];

    /// <summary>The names of the schedulers that need no arguments. The configuration file can name them.</summary>
    public static IReadOnlyList<string> Initial { get; } =
    [.. Names.Except([EvictLeader.Name, GrantLeader.Name, ScatterRange.Name])];

    private readonly Dictionary<Scheduler, ActiveScheduler> _active = [];
    private readonly Dictionary<Scheduler, SchedulerChanged> _changes = [];

    public SchedulerTable(IEnumerable<string> initial)
    {
        foreach (var name in initial)
            Put(new Scheduler { Name = name });
    }

    internal IEnumerable<ActiveScheduler> All =>
        _active.Values.OrderBy(s => Names.ToList().IndexOf(s.Description.Name));

    /// <summary>What differs from the configuration file.</summary>
    public IEnumerable<SchedulerChanged> Changes => _changes.Values;

    internal ActiveScheduler? Find(Scheduler scheduler) => _active.GetValueOrDefault(scheduler);

    public void Apply(SchedulerChanged changed)
    {
        _changes[changed.Scheduler] = changed;
        if (changed.Removed)
        {
            _active.Remove(changed.Scheduler);
            // The configuration file can't bring it back, so its removal need not be remembered.
            if (!Initial.Contains(changed.Scheduler.Name))
                _changes.Remove(changed.Scheduler);
        }
        else if (Names.Contains(changed.Scheduler.Name))
        {
            // A scheduler of a newer version doesn't run, but is kept.
            var active = Put(changed.Scheduler);
            active.PausedUntil = changed.PausedUntil;
            active.RangeName = changed.RangeName;
        }
    }

    /// <summary>Returns the events that remove the schedulers of stores that have become tombstones.</summary>
    internal IEnumerable<SchedulerChanged> RemovalsFor(StoreTable stores) =>
        _active
            .Keys.Where(scheduler => stores.Find(scheduler.StoreId) is { State: StoreState.Tombstone })
            .Select(scheduler => new SchedulerChanged { Scheduler = scheduler, Removed = true });

    private ActiveScheduler Put(Scheduler description)
    {
        if (!_active.TryGetValue(description, out var active))
            _active[description] = active = new ActiveScheduler(description, New(description));
        return active;
    }

    private IScheduler New(Scheduler description) =>
        description.Name switch
        {
            BalanceLeader.Name => new BalanceLeader(),
            BalanceRegion.Name => new BalanceRegion(),
            HotRegionScheduler.Reads => new HotRegionScheduler(movesLeader: true),
            HotRegionScheduler.Writes => new HotRegionScheduler(movesLeader: false),
            EvictLeader.Name => new EvictLeader(description.StoreId),
            GrantLeader.Name => new GrantLeader(description.StoreId),
            ScatterRange.Name => new ScatterRange(description.StartKey, description.EndKey),
            CopysetScheduler.Name => new CopysetScheduler(IsScattered),
            RandomMerge.Name => new RandomMerge(),
            ShuffleLeader.Name => new ShuffleLeader(),
            ShuffleRegion.Name => new ShuffleRegion(),
            var name => throw new ArgumentException($"there is no scheduler {name}: use {string.Join(", ", Names)}"),
        };

    private bool IsScattered(TrackedRegion info) =>
        _active.Keys.Any(s =>
            s.Name == ScatterRange.Name
            && KeyRanges.Overlaps(s.StartKey, s.EndKey, info.Region.StartKey, info.Region.EndKey)
        );

    /// <returns>Why the scheduler can't be added; null if it can.</returns>
    public static string? Validate(Scheduler? scheduler, Func<ulong, bool> isStore)
    {
        if (scheduler is null || !Names.Contains(scheduler.Name))
            return $"there is no scheduler {scheduler?.Name}: use {string.Join(", ", Names)}";
        if (scheduler.Name is EvictLeader.Name or GrantLeader.Name != (scheduler.StoreId != 0))
            return $"{scheduler.Name} {(scheduler.StoreId == 0 ? "needs a" : "takes no")} store";
        if (scheduler.StoreId != 0 && !isStore(scheduler.StoreId))
            return $"there is no store {scheduler.StoreId}";
        if (scheduler.Name != ScatterRange.Name && !(scheduler.StartKey.IsEmpty && scheduler.EndKey.IsEmpty))
            return $"{scheduler.Name} takes no key range";
        if (!scheduler.EndKey.IsEmpty && KeyRanges.Compare(scheduler.StartKey, scheduler.EndKey) >= 0)
            return "the key range ends before it begins";
        return null;
    }

    /// <summary>Returns the leader constraints of degraded stores, and of the schedulers that are not paused.</summary>
    /// <param name="wall">Unix milliseconds.</param>
    internal LeaderConstraints LeaderRulesAt(StoreTable stores, long wall)
    {
        var rules = new LeaderConstraints();
        // A degraded store moves its leaders itself. PD only has to keep them away.
        foreach (var store in stores.All.Where(s => stores.IsDegraded(s.Id)))
            rules.Evicted[store.Id] = "it is degraded";
        foreach (var active in _active.Values.Where(s => s.PausedUntil <= wall))
        {
            switch (active.Description.Name)
            {
                case EvictLeader.Name:
                    rules.Evicted[active.Description.StoreId] = "evict-leader keeps leaders away from it";
                    break;
                case GrantLeader.Name:
                    rules.Granted.Add(active.Description.StoreId);
                    break;
            }
        }

        return rules;
    }
}
