namespace TiKvActors.Stress.Check;

/// <summary>A fault that has taken place.</summary>
/// <param name="Began">In nanoseconds of <see cref="HistoryWriter.Now"/>.</param>
/// <param name="Ended">When the effect had ended: the store was served again, or the link worked again.</param>
/// <param name="Overlapped">Whether another fault was in progress when this one began.</param>
internal sealed record FaultDone(PlannedFault Plan, string What, long Began, long Ended, bool Overlapped);

/// <summary>Records the faults that took place, and when. Thread-safe.</summary>
internal sealed class FaultLog
{
    private readonly Lock _gate = new();
    private readonly List<FaultDone> _done = [];
    private readonly SortedDictionary<FaultKind, int> _impossible = [];
    private readonly HashSet<int> _inProgress = [];

    public IReadOnlyList<FaultDone> Done
    {
        get
        {
            lock (_gate)
                return [.. _done.OrderBy(f => f.Began)];
        }
    }

    /// <summary>
    /// Returns how many faults of this kind could not be injected: the store was already in another fault, PD or the
    /// region's leader was unavailable, or there were enough regions.
    /// </summary>
    public int Impossible(FaultKind kind)
    {
        lock (_gate)
            return _impossible.GetValueOrDefault(kind);
    }

    /// <returns>Whether another fault is in progress.</returns>
    public bool Begin(PlannedFault fault)
    {
        lock (_gate)
        {
            _inProgress.Add(fault.Number);
            return _inProgress.Count > 1;
        }
    }

    public void End(FaultDone fault)
    {
        lock (_gate)
        {
            _inProgress.Remove(fault.Plan.Number);
            _done.Add(fault);
        }
    }

    public void WasImpossible(PlannedFault fault)
    {
        lock (_gate)
        {
            _inProgress.Remove(fault.Number);
            _impossible[fault.Kind] = _impossible.GetValueOrDefault(fault.Kind) + 1;
        }
    }

    /// <summary>
    /// Returns for how long the faults in progress had a total weight of at least <paramref name="least"/>.
    /// </summary>
    public TimeSpan TimeWith(Func<FaultDone, int> weigh, int least)
    {
        var time = 0L;
        foreach (var (began, ended, weight) in Stretches(weigh))
            if (weight >= least)
                time += ended - began;
        return TimeSpan.FromTicks(time / TimeSpan.NanosecondsPerTick);
    }

    /// <summary>Returns the moments at which the total weight fell below <paramref name="least"/>, in order.</summary>
    public IEnumerable<long> EndsOf(Func<FaultDone, int> weigh, int least)
    {
        var was = false;
        foreach (var (began, _, weight) in Stretches(weigh))
        {
            if (was && weight < least)
                yield return began;
            was = weight >= least;
        }
    }

    private IEnumerable<(long Began, long Ended, int Weight)> Stretches(Func<FaultDone, int> weigh)
    {
        var changes = Done.SelectMany(f => new[] { (At: f.Began, Change: weigh(f)), (At: f.Ended, Change: -weigh(f)) })
            .OrderBy(c => c.At)
            .ToList();
        var weight = 0;
        for (var i = 0; i < changes.Count; i++)
        {
            weight += changes[i].Change;
            yield return (changes[i].At, i + 1 < changes.Count ? changes[i + 1].At : changes[i].At, weight);
        }
    }
}
