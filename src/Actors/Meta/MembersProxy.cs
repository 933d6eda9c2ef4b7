using Akka.Actor;
using TiKvActors.Cluster.Meta;
using TiKvActors.Protocol;
using Verdict = TiKvActors.Protocol.MetaMembersResponse.Types.Verdict;

namespace TiKvActors.Actors.Meta;

/// <summary>
/// The actor <c>/user/tikv/members</c>, which runs on every node. It forwards administrative requests to the meta
/// group, because administrative clients know nodes, but not the group's members.
/// </summary>
internal sealed class MembersProxy : UntypedActor
{
    protected override void OnReceive(object message)
    {
        if (message is not MetaMembersRequest request)
        {
            Unhandled(message);
            return;
        }

        AskAsync(MetaClient.Get(Context.System), request).PipeTo(Sender, Self);
    }

    /// <returns>The group's response, or the result Unknown.</returns>
    public static async Task<MetaMembersResponse> AskAsync(MetaClient group, MetaMembersRequest request)
    {
        try
        {
            return await group.AskAboutMembersAsync(request).ConfigureAwait(false);
        }
        catch (Exception e) when (e is MetaGroupException or AskTimeoutException)
        {
            return new MetaMembersResponse { Verdict = Verdict.Unknown, Reason = e.Message };
        }
    }
}
