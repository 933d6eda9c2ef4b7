using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Stores;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Metrics;

/// <summary>The metrics of the requests, memory and connections of a node's clients.</summary>
internal static class GatewayMetrics
{
    /// <param name="node">Returns null while the engines are closed.</param>
    public static void Publish(NodeInstruments metrics, Func<NodeState?> node, ResponseQuota responses)
    {
        metrics.Gauge("tikv.gateway.requests", "Requests in progress on this node", () =>
            node()?.Requests.InFlight ?? 0
        );
        metrics.Gauge("tikv.gateway.response_bytes", "Memory of the responses that are being built or sent", () =>
            responses.Bytes
        );
        metrics.Gauge(
            "tikv.store.write_pressure",
            "How far the store is behind its writes. Above 0 it slows new data down",
            () => node()?.Store?.Pressure.Level ?? 0
        );
        metrics.Counter(
            "tikv.process.refused_connections",
            "Connections that the process refused because file descriptors were short",
            () => FileDescriptors.RefusedConnections
        );
    }
}
