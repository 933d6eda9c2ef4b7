namespace TiKvActors.Regions.Membership;

/// <param name="RetryInterval">The time between two rounds of a node that isn't Up.</param>
/// <param name="CheckInterval">The time between two rounds of a member.</param>
/// <param name="AnswerTimeout">
/// How long a round waits for answers. If reading the record takes longer than this, the round starts over.
/// </param>
/// <param name="JoinTimeout">How long a node tries to join through one member before it tries another.</param>
/// <param name="ForgottenTimeout">
/// How long a system may count itself as a member although the voters don't confirm it. Then it has to restart.
/// </param>
/// <param name="QuarantineTimeout">
/// How long a system without a majority of the voters waits for a running voter that it has quarantined to restart.
/// Then it restarts itself.
/// </param>
public sealed record FormationSettings(
    TimeSpan RetryInterval,
    TimeSpan CheckInterval,
    TimeSpan AnswerTimeout,
    TimeSpan JoinTimeout,
    TimeSpan ForgottenTimeout,
    TimeSpan QuarantineTimeout
);
