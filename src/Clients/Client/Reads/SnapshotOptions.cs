namespace TiKvActors.Client;

/// <summary>Which replicas of a region answer reads.</summary>
public enum ReplicaRead
{
    /// <summary>The region's leader.</summary>
    Leader,

    /// <summary>
    /// Replicas other than the leader. They ask the leader how far they must have applied the log, so they return the
    /// same data, one round trip later.
    /// </summary>
    Follower,

    /// <summary>Any replica, including the leader.</summary>
    Mixed,
}

/// <summary>
/// Which replicas answer the reads of a snapshot. They all return the same data. If a replica cannot respond, the
/// client asks the leader. A client with a <see cref="TikvClientOptions.Site"/> chooses the nearest of them.
/// </summary>
public sealed record SnapshotOptions
{
    /// <summary>The replicas that the client reads from.</summary>
    public ReplicaRead ReplicaRead { get; init; }

    /// <summary>
    /// Lets replicas answer without asking their leader if they are known to have everything up to the snapshot's
    /// timestamp. That is the case once the snapshot is a few seconds old. With <see cref="ReplicaRead.Leader"/>, the
    /// client reads from any replica.
    /// </summary>
    public bool StaleRead { get; init; }
}
