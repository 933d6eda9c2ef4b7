using Akka.Actor;
using Grpc.Core;
using TiKvActors.Cluster.Access;
using TiKvActors.Node.Access;
using TiKvActors.Protocol;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Changes the access policy in PD, and distributes it to all nodes before the call returns. Thread-safe.
/// </summary>
internal sealed class AccessPolicyPublisher(ActorBridge actors)
{
    /// <summary>How long the call waits for a node. A slower one gets the policy from PD.</summary>
    private static readonly TimeSpan _confirmationTimeout = TimeSpan.FromSeconds(1);

    public async Task<ChangeAccessResponse> MakeAsync(ChangeAccessRequest request, ServerCallContext context)
    {
        var caller = CallerIdentification.Of(context.GetHttpContext());
        var enables = request.Enable || request.Restore is { IsEnabled: true };
        if (enables && caller.Kind == CallerKind.Anonymous)
            throw RpcErrors.Of(
                StatusCode.FailedPrecondition,
                "access control needs TLS (tikv.tls): certificates name the users"
            );
        // Access control makes a user of a certificate without usages.
        var isUser = caller.Kind == CallerKind.User || (enables && caller.IsDemoted is not null);
        request.RequestedBy = isUser ? caller.Name : "";
        if (enables && isUser && caller.Name.Length == 0)
            throw RpcErrors.Of(
                StatusCode.FailedPrecondition,
                "this would lock you out: your certificate needs exactly one common name"
            );
        var response = await actors.AskPdAsync<ChangeAccessResponse>(request, context).ConfigureAwait(false);
        if (response.Policy is not { } policy)
            return response;
        var telling = Nodes().Select(async node => await TellAsync(node, policy).ConfigureAwait(false) ? null : node);
        var unconfirmed = await Task.WhenAll(telling).ConfigureAwait(false);
        return new ChangeAccessResponse(response)
        {
            UnconfirmedNodes = { unconfirmed.OfType<string>().Order(StringComparer.Ordinal) },
        };
    }

    /// <summary>
    /// Includes the stores that are not members at the moment, because a partitioned store still serves.
    /// </summary>
    private IEnumerable<string> Nodes() =>
        AkkaCluster
            .Get(actors.System)
            .State.Members.Select(m => $"{m.Address.Host}:{m.Address.Port}")
            .Concat(actors.Node.KnownStores.Select(store => store.Address))
            .Append(actors.Node.Address)
            .Distinct();

    /// <returns>Whether the node has confirmed the policy, or a newer one.</returns>
    private async Task<bool> TellAsync(string node, AccessPolicy policy)
    {
        var keeper =
            node == actors.Node.Address
                ? actors.Local(AccessPolicyUpdater.Name)
                : actors.At(node, AccessPolicyUpdater.Name);
        try
        {
            return (await keeper.Ask<AccessPolicy>(policy, _confirmationTimeout).ConfigureAwait(false)).Version
                >= policy.Version;
        }
        catch (AskTimeoutException)
        {
            return false;
        }
    }
}
