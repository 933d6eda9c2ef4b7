namespace TiKvActors.Cluster.Membership;

internal sealed record FormationSettings
{
    /// <summary>How often a node that hasn't joined tries to find or form its cluster.</summary>
    public TimeSpan RetryInterval { get; init; } = TimeSpan.FromMilliseconds(100);

    /// <summary>The time between two rounds of a member.</summary>
    public TimeSpan CheckInterval { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>How long a round waits for responses. If reading the record takes longer, it starts over.</summary>
    public TimeSpan ResponseTimeout { get; } = TimeSpan.FromSeconds(3);

    /// <summary>How long a node tries to join through one member before it tries another.</summary>
    public TimeSpan JoinTimeout { get; } = TimeSpan.FromSeconds(5);

    /// <summary>
    /// How long a system may count itself as a member although the voters don't confirm it. Then it has to restart.
    /// Must be well above the time that gossip needs to reach all members.
    /// </summary>
    public TimeSpan ForgottenTimeout { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// How long a system without a majority of the voters waits for a running voter that it has quarantined to restart.
    /// Then it restarts itself. Must be above <see cref="ResponseTimeout"/>, the time between two attempts to connect.
    /// </summary>
    public TimeSpan QuarantineTimeout { get; } = TimeSpan.FromSeconds(5);
}
