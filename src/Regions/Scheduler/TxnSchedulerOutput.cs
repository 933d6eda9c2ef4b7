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

/// <param name="Region">
/// The region at the moment when the read was found to be linearizable. Its range bounds scans, and its safe point
/// bounds the timestamps that may be read.
/// </param>
internal readonly record struct ReadTask(ReadRequest Request, Region Region);

/// <inheritdoc cref="ReadTask"/>
internal readonly record struct EvaluateCommandTask(LatchedRequest Request, Region Region);

/// <summary>The result of a latched request whose keys could not be read.</summary>
internal sealed record ReadFailure(string Reason);
