using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Regions.Scheduler;

/// <summary>The work that a <see cref="TxnScheduler"/> asks its shell to do now. All of it concerns PD.</summary>
internal sealed class TxnSchedulerOutput
{
    /// <summary>Lock waits that have started or continue, to report to the deadlock detector.</summary>
    public List<LockWaiter> LockWaits { get; } = [];

    public List<LockWaiter> EndedLockWaits { get; } = [];

    /// <summary>
    /// True if PD should be asked for a timestamp; then call <see cref="TxnScheduler.TimestampIssued"/>. It is set
    /// again as long as a timestamp is needed.
    /// </summary>
    public bool WantsTimestamp { get; set; }

    /// <summary>The same, but the responses to earlier requests must be ignored.</summary>
    public bool WantsNewTimestamp { get; set; }
}

internal sealed record ReadTask(ReadRequest Request, Region Region, RegionLoad? Load = null) : PeerView(Region);

internal sealed record EvaluateCommandTask(LatchedRequest Request, Region Region) : LeaderView(Region);

/// <summary>The result of a latched request whose keys could not be read.</summary>
internal sealed record ReadFailure(string Reason);
