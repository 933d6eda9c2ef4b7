using TiKvActors.Protocol;

namespace TiKvActors.Placement.Members;

/// <summary>What the meta group and the nodes have just told PD.</summary>
/// <param name="Members">All present and former members, ascending by id.</param>
/// <param name="RestartErrors">For each node that was asked, why it is not safe to restart; empty if it is.</param>
internal sealed record MemberObservation(
    IReadOnlyList<MetaMembersResponse.Types.Member> Members,
    IReadOnlyDictionary<string, string> RestartErrors
);

/// <summary>The decision of a <see cref="MemberChecker"/>.</summary>
/// <param name="Progress">What PD is doing or waiting for; empty if the group has the members that it should.</param>
internal sealed record MemberStep(string Progress)
{
    public static readonly MemberStep None = new("");

    /// <summary>The request to send to the meta group; null if none.</summary>
    public MetaMembersRequest? Change { get; init; }

    /// <summary>
    /// A node to ask whether it is safe to restart, as a new PD node must. PD then decides again. Null if none.
    /// </summary>
    public string? NodeToAsk { get; init; }

    /// <summary>Whether only an administrator can end the wait.</summary>
    public bool IsStuck { get; init; }
}
