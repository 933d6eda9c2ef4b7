using System.Globalization;

namespace TiKvActors.Stress.Check;

/// <summary>The kinds of faults that the checker causes.</summary>
internal enum FaultKind
{
    /// <summary>One store, sometimes all, is killed with SIGKILL and started again.</summary>
    Kill,

    /// <summary>A store, mostly a leader's, gets SIGSTOP for longer than a leader's lease, then SIGCONT.</summary>
    Pause,

    /// <summary>A store is stopped in an orderly way and started again.</summary>
    Stop,

    /// <summary>
    /// Data between stores no longer arrives, in both directions or in one. Sometimes every store is isolated.
    /// </summary>
    Partition,

    /// <summary>Data between clients and a store no longer arrives, in both directions or in one.</summary>
    ClientPartition,

    /// <summary>A client process is killed with SIGKILL during its calls, and replaced by another.</summary>
    ClientKill,

    /// <summary>A client process gets SIGSTOP, sometimes until its connections are closed, then SIGCONT.</summary>
    ClientPause,

    /// <summary>The leadership of a region is transferred.</summary>
    Transfer,

    /// <summary>A region is split.</summary>
    Split,

    /// <summary>A region is merged into an adjacent one.</summary>
    Merge,

    /// <summary>A replica moves to another store.</summary>
    Move,

    /// <summary>PD moves leaders and replicas and merges regions at random, for a few seconds.</summary>
    Shuffle,

    /// <summary>Like <see cref="Kill"/>, but the stores also lose what they have not synced.</summary>
    PowerLoss,

    /// <summary>A store's syncs or reads take up to seconds. The store may be killed or lose power meanwhile.</summary>
    SlowDisk,

    /// <summary>The links between a store and the others get a rate limit, behind which data queues.</summary>
    NarrowLink,
}

/// <summary>The data that a cut in the network holds back.</summary>
internal enum CutDirection
{
    Both,

    /// <summary>Data that others send to the store is held back.</summary>
    In,

    /// <summary>Data that the store sends to others is held back.</summary>
    Out,
}

/// <summary>One fault as determined by the seed. What the cluster is doing when it begins is not determined.</summary>
/// <param name="Number">Counted from 1.</param>
/// <param name="At">
/// The time since the first fault could begin. The fault begins later if earlier ones were delayed.
/// </param>
/// <param name="Length">
/// How long the fault lasts. Zero if it has no duration.
/// </param>
/// <param name="Store">
/// The first store that the fault affects, from 1. If another fault has stopped it, the next free store takes its
/// place.
/// </param>
internal sealed record PlannedFault(int Number, FaultKind Kind, TimeSpan At, TimeSpan Length, int Store)
{
    /// <summary>Affects a store that leads a region at that time, if PD knows one; else <see cref="Store"/>.</summary>
    public bool MeansLeader { get; init; }

    /// <summary>
    /// Whether the fault may begin before the stores of earlier faults serve again. Together with those it may leave
    /// less than a majority.
    /// </summary>
    public bool MayTakeMajority { get; init; }

    /// <summary>Affects all stores.</summary>
    public bool MeansAll { get; init; }

    /// <summary>The other end of a partition; 0 for all other parties.</summary>
    public int Other { get; init; }

    public CutDirection Direction { get; init; }

    /// <summary>
    /// Whether connections are reset and refused. Otherwise they stay open, and data arrives after the end of the cut.
    /// </summary>
    public bool Resets { get; init; }

    /// <summary>A random number that chooses a region, a key, a delay, a rate, or what a power loss leaves.</summary>
    public int Choice { get; init; }

    /// <summary>Returns how many stores can't be part of a majority during the fault.</summary>
    public int StoresAway(int stores) =>
        Kind switch
        {
            _ when HaltsStores => MeansAll ? stores : 1,
            FaultKind.Partition when MeansAll => stores,
            FaultKind.Partition when Other == 0 => 1,
            _ => 0,
        };

    /// <summary>Whether some clients may have to wait during the fault.</summary>
    public bool MayStopService =>
        HaltsStores
        || Kind
            is FaultKind.Partition
                or FaultKind.ClientPartition
                or FaultKind.ClientPause
                or FaultKind.SlowDisk
                or FaultKind.NarrowLink;

    public bool IsOneWay => Kind is FaultKind.Partition or FaultKind.ClientPartition && Direction != CutDirection.Both;

    public static string NameOf(FaultKind kind) =>
        kind switch
        {
            FaultKind.ClientPartition => "client-partition",
            FaultKind.ClientKill => "client-kill",
            FaultKind.ClientPause => "client-pause",
            FaultKind.PowerLoss => "power-loss",
            FaultKind.SlowDisk => "slow-disk",
            FaultKind.NarrowLink => "narrow-link",
            _ => kind.ToString().ToLowerInvariant(),
        };

    public override string ToString() =>
        string.Create(
            CultureInfo.InvariantCulture,
            $"fault {Number}, planned at {At.TotalSeconds:0.0} s: {NameOf(Kind)}{About}{HowLong}"
        );

    private bool HaltsStores => Kind is FaultKind.Kill or FaultKind.PowerLoss or FaultKind.Pause or FaultKind.Stop;

    private string HowLong =>
        Length > TimeSpan.Zero ? string.Create(CultureInfo.InvariantCulture, $" for {Length.TotalSeconds:0.0} s") : "";

    private string About =>
        Kind switch
        {
            _ when HaltsStores => $" of {Victim}",
            FaultKind.Partition when MeansAll => $" of all stores{How}",
            FaultKind.Partition => $" between {Victim} and {(Other == 0 ? "all other stores" : $"store {Other}")}{How}",
            FaultKind.ClientPartition =>
                $" between {(Other == 0 ? "all clients" : $"client process {Other}")} and {Victim}{How}",
            FaultKind.SlowDisk or FaultKind.NarrowLink => $" at {Victim}",
            FaultKind.ClientKill or FaultKind.ClientPause => $" of client process {Other}",
            _ => "",
        };

    private string Victim
    {
        get
        {
            if (MeansAll)
                return "all stores";
            if (MeansLeader)
                return "the leader's store";
            return $"store {Store}";
        }
    }

    private string How =>
        Direction switch
        {
            CutDirection.In => $", only data to {Victim}",
            CutDirection.Out => $", only data from {Victim}",
            _ => Resets ? ", with resets" : "",
        };
}
