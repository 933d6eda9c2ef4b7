using TiKvActors.Protocol.Common;
using TiKvActors.Raft;

namespace TiKvActors.Regions.Health;

/// <summary>The thresholds of <see cref="NodeHealth"/>, as multiples of the election timeout.</summary>
internal sealed record HealthConfig(TimeSpan ElectionTimeout)
{
    /// <summary>A delay counts only if it is this many times that of the node's peers.</summary>
    public const int PeerFactor = 4;

    /// <summary>The share of its time that a node may lose without becoming degraded.</summary>
    public const double ToleratedShare = 0.2;

    /// <summary>A network with this many separate delays within <see cref="StutterWindow"/> is reported.</summary>
    public const int MinStutters = 6;

    public TimeSpan StutterWindow => ElectionTimeout * 60;

    public TimeSpan SampleInterval => ElectionTimeout * 0.2;

    /// <summary>Shorter delays never count.</summary>
    public TimeSpan MinDelay => ElectionTimeout * 0.15;

    /// <summary>A disk with this delay is probed continuously, because it affects other nodes' verdicts.</summary>
    public TimeSpan SuspectDelay => MinDelay / PeerFactor;

    /// <summary>An engine's write may be large, so it counts only after this time, unlike a probe.</summary>
    public TimeSpan MinStall => ElectionTimeout * 0.5;

    /// <summary>
    /// A disk hangs if an operation takes this long. An engine's read counts only then, because it may be skipping
    /// millions of deleted rows.
    /// </summary>
    public TimeSpan HangTime => ElectionTimeout * 2;

    /// <summary>The longest round trip that distance alone explains.</summary>
    public TimeSpan MaxBaseRoundTrip => ElectionTimeout * 0.3;

    /// <summary>How long a delay, or another node's report, is remembered.</summary>
    public TimeSpan Window => ElectionTimeout * 3;

    /// <summary>A node is degraded when it has lost this much time beyond <see cref="ToleratedShare"/>.</summary>
    public TimeSpan MaxLostTime => ElectionTimeout * 1.5;

    /// <summary>The maximum lost time per sample. It keeps one long pause from degrading a node.</summary>
    public TimeSpan MaxLossPerSample => SampleInterval * 3;

    /// <summary>A disk that is slow for this long is reported, even if no other node is faster.</summary>
    public TimeSpan SlowDiskTime => ElectionTimeout * 5;

    /// <summary>The time between two probes of the disk while no node's disk is suspect.</summary>
    public TimeSpan IdleProbeInterval => ElectionTimeout * 5;

    /// <summary>How long a node stays degraded after its delays have ended. Each relapse doubles that.</summary>
    public TimeSpan MinProbation => ElectionTimeout * 10;

    public TimeSpan MaxProbation => ElectionTimeout * 320;

    /// <summary>A node has relapsed if it is degraded again within this time after its probation.</summary>
    public TimeSpan RelapseTime => ElectionTimeout * 60;

    /// <summary>Returns the thresholds for real machines, whose noise doesn't shrink with a short timeout.</summary>
    public static HealthConfig For(RaftConfig raft) =>
        new(Durations.Max(raft.ElectionTimeout, TimeSpan.FromSeconds(1)));
}
