using System.Text.Json;
using Akka.Event;
using Microsoft.AspNetCore.Http;
using TiKvActors.ActorProtocol.Calls;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Network;
using TiKvActors.Client;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Protocol;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Node.Management;

/// <summary>Manages the database through the node of this process, and with that node's certificate.</summary>
internal sealed class ManagedNode(TikvNode node) : IManagedDatabase
{
    public TikvNode Node => node;

    // A certificate has the name by which others know the node, which may not be that of the listening address.
    public TikvClientOptions GetClientOptions() =>
        node.Ports is not { } ports
            ? new TikvClientOptions
            {
                Endpoints = AkkaCluster.Get(node.System).SelfAddress.HostAndPort(),
                Carrier = new ActorConnector(() => node.System),
            }
            : new TikvClientOptions
            {
                Endpoints = node.Tls is null ? ports.PdAddress : ports.Advertised.Pd,
                Tls = node.Tls.ForClients(),
                FindSocket = () => ports.SocketPath,
            };

    public async Task<(bool IsReady, string Json)> CheckReadinessAsync()
    {
        var now = await node.CheckReadinessAsync().ConfigureAwait(false);
        var details = new
        {
            ready = now.IsReady,
            storageOpen = now.StorageOpen,
            memberUp = now.MemberUp,
            pdKnown = now.PdKnown,
            accepted = now.Accepted,
            missing = now.Missing,
            warnings = now.Warnings,
        };
        return (now.IsReady, JsonSerializer.Serialize(details));
    }

    public Task<ClusterStateResponse> ListMembersAsync(CancellationToken cancellation) =>
        Task.FromResult(ClusterAdministration.State(AkkaCluster.Get(node.System)));

    public Task<string> ChangeMemberAsync(ClusterChangeRequest request) =>
        Task.FromResult(ClusterAdministration.Change(AkkaCluster.Get(node.System), request));

    public void RecordChange(HttpContext http, string action, string outcome) =>
        node.Access.RecordChange(http, action, outcome);

    public void ReportBug(Exception bug) =>
        Logging.GetLogger(node.System, "console").Error(bug, "A page of the console has failed");
}
