using TiKvActors.Client.Admin;
using TiKvActors.Cluster.Diagnosis;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands.Monitoring;

/// <summary>Checks that this machine reaches the addresses that the nodes advertise. No node can know that.</summary>
internal static class ClientPortCheck
{
    public static async Task<Finding?> RunAsync(ClusterReport report, AdminApi admin, CancellationToken cancellation)
    {
        // Nodes that are out of service have their own finding.
        var ports = report
            .Nodes.Where(node => node is { Error: "", IsClosed: false })
            .SelectMany(node => AddressesOf(node, report), (node, address) => (Node: node, Address: address))
            .ToList();
        var errors = await Task.WhenAll(ports.Select(port => admin.Monitoring.DialAsync(port.Address, cancellation)));
        var failed = ports
            .Zip(errors, (port, error) => (port.Node, port.Address, Error: error))
            .Where(port => port.Error is not null)
            .ToList();
        if (failed.Count == 0)
            return null;

        var nodes = FindingText.Nodes([.. failed.Select(port => port.Node).Distinct()]);
        var addresses = FindingText.List(failed.Select(port => port.Address));
        var finding = FindingText.Warning(
            CheckNames.Nodes,
            $"clients on this machine cannot reach {nodes} at {addresses}",
            "open these ports in the firewall, or correct tikv.grpc.advertised-host and the advertised ports"
        );
        return finding.Quoting(failed.Select(port => port.Error!));
    }

    private static IEnumerable<string> AddressesOf(NodeReport node, ClusterReport report)
    {
        if (report.Stores.FirstOrDefault(s => s.Store.Id == node.StoreId)?.Store.ClientAddress is { Length: > 0 } store)
            yield return store;
        if (node is { MemberId: not 0, PdAddress.Length: > 0 })
            yield return node.PdAddress;
    }
}
