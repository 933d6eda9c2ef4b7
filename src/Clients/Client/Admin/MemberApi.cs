using TiKvActors.Client.Cluster;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Routing;
using Member = TiKvActors.Protocol.MetaMembersResponse.Types.Member;
using Verdict = TiKvActors.Protocol.MetaMembersResponse.Types.Verdict;

namespace TiKvActors.Client.Admin;

/// <summary>
/// Manages the members of PD's meta group. Any node forwards these calls to the group, even without PD. A change
/// returns once it is recorded. The group then executes it, and <see cref="ListAsync"/> shows the progress.
/// </summary>
internal sealed class MemberApi(ClusterConnection connection)
{
    /// <summary>
    /// Lists the present and former meta group members by id. That is the Raft group in which PD keeps its state.
    /// </summary>
    public Task<IReadOnlyList<Member>> ListAsync(CancellationToken cancellationToken = default) =>
        AskMembersAsync(
            "listing the members",
            RetrySafety.Read,
            new MetaMembersRequest { List = new() },
            cancellationToken
        );

    /// <summary>Repeating the call is harmless.</summary>
    /// <param name="address">
    /// The address of the node that is configured as this member: HOST:PORT of its actor protocol.
    /// </param>
    public Task<IReadOnlyList<Member>> AddAsync(
        ulong id,
        string address,
        CancellationToken cancellationToken = default
    ) =>
        AskMembersAsync(
            $"addition of member {id}",
            RetrySafety.IdempotentWrite,
            new MetaMembersRequest
            {
                Add = new() { Id = id, Address = AdminCalls.NodeAddress(address) },
            },
            cancellationToken
        );

    /// <summary>Removes a member from the meta group. Its id can never be used again.</summary>
    /// <exception cref="NoSuchMemberException">The group has never had a member with this id.</exception>
    public Task<IReadOnlyList<Member>> RemoveAsync(ulong id, CancellationToken cancellationToken = default) =>
        AskMembersAsync(
            $"removal of member {id}",
            RetrySafety.IdempotentWrite,
            new MetaMembersRequest { Remove = new() { Id = id } },
            cancellationToken
        );

    /// <summary>Asks PD to remove a member, and to replace it first if it needs one.</summary>
    /// <exception cref="NoSuchMemberException">The group has never had a member with this id.</exception>
    public Task<IReadOnlyList<Member>> RetireAsync(ulong id, CancellationToken cancellationToken = default) =>
        AskMembersAsync(
            $"removal of member {id}",
            RetrySafety.IdempotentWrite,
            new MetaMembersRequest { Retire = new() { Id = id } },
            cancellationToken
        );

    /// <summary>Replaces a meta group member by a new one, as soon as the new member has received all data.</summary>
    /// <param name="address">
    /// The address of the node that is configured as the new member: HOST:PORT of its actor protocol.
    /// </param>
    /// <exception cref="NoSuchMemberException">The group has never had a member with this id.</exception>
    public Task<IReadOnlyList<Member>> ReplaceAsync(
        ulong oldId,
        ulong newId,
        string address,
        CancellationToken cancellationToken = default
    ) =>
        AskMembersAsync(
            $"replacement of member {oldId}",
            RetrySafety.IdempotentWrite,
            new MetaMembersRequest
            {
                Replace = new()
                {
                    OldId = oldId,
                    NewId = newId,
                    Address = AdminCalls.NodeAddress(address),
                },
            },
            cancellationToken
        );

    private async Task<IReadOnlyList<Member>> AskMembersAsync(
        string what,
        RetrySafety kind,
        MetaMembersRequest request,
        CancellationToken cancellationToken
    )
    {
        var response = await connection
            .Nodes.AskAsync<MetaMembersResponse>(
                connection.Start(what, kind, cancellationToken),
                request,
                connection.Environment.Options.MembersAttemptTimeout,
                lacks: reply => reply.Verdict == Verdict.Unknown ? reply.Reason : null
            )
            .ConfigureAwait(false);
        return response.Verdict switch
        {
            Verdict.Accepted => response.Members,
            Verdict.NotFound => throw new NoSuchMemberException(response.Reason),
            // This also holds after a lost response: the group accepts a repeated change, so a refusal means that the
            // change was not recorded.
            _ => throw new ServerErrorException($"{what} was refused: {response.Reason}"),
        };
    }
}

/// <summary>PD's Raft group has never had a member with this id.</summary>
internal sealed class NoSuchMemberException(string message) : TikvException(message);
