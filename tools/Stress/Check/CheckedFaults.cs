namespace TiKvActors.Stress.Check;

/// <summary>The faults of a check, and what is known of the cluster apart from the history.</summary>
/// <param name="Began">When the load began, in nanoseconds of <see cref="HistoryWriter.Now"/>.</param>
/// <param name="Ended">When the last fault had ended and every region was served again.</param>
/// <param name="Difference">How the replicas differ; null if they are equal.</param>
/// <param name="WatchProblem">How the updates of a watch differ from the history; null if they don't.</param>
internal sealed record CheckedFaults(
    FaultLog Log,
    long Began,
    long Ended,
    string? Difference,
    string? WatchProblem = null
)
{
    /// <summary>The longest time that may pass from the return of a majority to the next successful write.</summary>
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(30);

    public TimeSpan Length => new ServiceGap(Began, Ended).Length;

    public TimeSpan TimeWithSeveral => Log.TimeWith(_ => 1, 2);

    public int TimesWithoutMajority => WithoutMajorityEnds.Count();

    public TimeSpan TimeWithoutMajority => Log.TimeWith(Away, CheckOptions.Majority);

    /// <summary>
    /// Returns the times from the return of a majority to the next successful write, the longest first. Omits times in
    /// which another fault was in progress that can stop the service.
    /// </summary>
    public IReadOnlyList<ServiceGap> Resumptions(IReadOnlyCollection<long> writes) =>
        [
            .. ServiceGaps
                .After(WithoutMajorityEnds, writes, Ended)
                .Where(g => !Under(g).Any(f => f.Plan.MayStopService))
                .OrderByDescending(g => g.Length),
        ];

    /// <summary>Whether the service resumed in time whenever a majority had returned.</summary>
    public bool HasResumed(IReadOnlyCollection<long> writes) => Resumptions(writes).All(g => g.Length <= _timeout);

    /// <summary>Returns the faults that were in progress during the gap.</summary>
    public IEnumerable<FaultDone> Under(ServiceGap gap) =>
        Log.Done.Where(f => f.Began < gap.Ended && f.Ended > gap.Began);

    private IEnumerable<long> WithoutMajorityEnds => Log.EndsOf(Away, CheckOptions.Majority);

    private static int Away(FaultDone fault) => fault.Plan.StoresAway(CheckOptions.Stores);
}
