namespace TiKvActors.Cluster.Membership;

/// <summary>Why a node has to restart its actor system.</summary>
internal enum RestartCause
{
    /// <summary>Other members have removed this system from the cluster.</summary>
    Downed,

    /// <summary>Another system has quarantined this one, and ignores its messages.</summary>
    Quarantined,

    /// <summary>A newer cluster than this system's has been formed.</summary>
    OutdatedIncarnation,

    /// <summary>This system counts itself as a member, but the cluster doesn't know it or no longer exists.</summary>
    Forgotten,

    /// <summary>
    /// This system has quarantined a PD node that keeps running, and its own cluster lacks a majority of the PD nodes.
    /// </summary>
    Isolated,

    /// <summary>PD's singleton has handed over, although this system stays in the cluster.</summary>
    SingletonLost,

    /// <summary>The node is degraded and slows PD, which moves only if its node leaves the cluster.</summary>
    SlowsPd,

    /// <summary>The node becomes a meta group member, so its next system needs the role pd.</summary>
    BecomesPdNode,

    /// <summary>The node is not a meta group member, so its next system should not have the role pd.</summary>
    BecomesStore,
}

/// <summary>
/// Why an actor system has to be restarted. It can't be a member any more, but a new system on the same directory can.
/// </summary>
internal sealed record RestartReason(RestartCause Cause, string Reason);
