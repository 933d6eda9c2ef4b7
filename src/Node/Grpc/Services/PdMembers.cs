using Grpc.Core;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Finds the nodes that can run PD and the one that runs it now, with the addresses of their gRPC ports.
/// </summary>
/// <param name="namesActorPorts">True for clients that send actor messages, which get those ports instead.</param>
internal sealed class PdMembers(ActorBridge actors, bool namesActorPorts = false)
{
    /// <summary>The timeout of health checks: clients ask every second, and wait for one second.</summary>
    private static readonly TimeSpan _healthTimeout = TimeSpan.FromMilliseconds(500);

    public bool NamesActorPorts => namesActorPorts;

    /// <summary>Asks PD for its members. The request also tells PD where clients reach this node's port.</summary>
    /// <exception cref="RpcException">UNAVAILABLE: PD does not serve.</exception>
    public async Task<GetMembersResponse> AskAsync(CallDeadline time)
    {
        var self = Self();
        var response = await actors.AskPdAsync<GetMembersResponse>(new GetMembersRequest { From = self }, time);
        if (response.Header.Error is { } error)
            throw RpcErrors.Unavailable(error.Message);
        if (namesActorPorts)
            return new GetMembersResponse
            {
                Header = response.Header,
                Members = { response.Members.Select(WithActorPort) },
                Leader = WithActorPort(response.Leader),
            };
        if (self is null || response.Leader.ClientUrls.Count > 0)
            return response;

        // PD's node has no client port, but this node's port serves PD's clients as well.
        var leader = new Member(response.Leader) { ClientUrls = { self.ClientUrls } };
        return new GetMembersResponse
        {
            Header = response.Header,
            Members = { response.Members.Select(m => m.MemberId == leader.MemberId ? leader : m) },
            Leader = leader,
        };
    }

    /// <summary>Whether PD answers this node, wherever PD runs.</summary>
    public async Task<bool> AreServedAsync(CancellationToken cancellation)
    {
        try
        {
            await AskAsync(new CallDeadline(_healthTimeout, cancellation));
            return true;
        }
        catch (RpcException)
        {
            return false;
        }
    }

    private static Member WithActorPort(Member member)
    {
        var copy = new Member(member);
        copy.ClientUrls.Clear();
        copy.ClientUrls.Add(member.PeerUrls);
        return copy;
    }

    /// <returns>Null if this node doesn't serve PD's calls.</returns>
    private Member? Self() =>
        actors.Node is { KeepsData: true, Clients.PdUrl: { Length: > 0 } url } node
            ? new Member { PeerUrls = { Member.PeerUrlOf(node.Address) }, ClientUrls = { url } }
            : null;
}
