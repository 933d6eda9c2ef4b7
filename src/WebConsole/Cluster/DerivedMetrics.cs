using TiKvActors.Protocol;

namespace TiKvActors.WebConsole.Cluster;

/// <summary>Derives statistics from what nodes and PD report.</summary>
internal static class DerivedMetrics
{
    extension(NodeSample sample)
    {
        public double PerSecond(ulong count) => sample.Millis == 0 ? 0 : count * 1000.0 / sample.Millis;

        /// <summary>The average number of requests that were waiting for a lock (Little's law).</summary>
        public double LockWaiters => sample.PerSecond(sample.LockWaitMicros) / 1e6;
    }

    extension(NodeReport node)
    {
        public bool Responds => node.Error.Length == 0;

        /// <summary>"store 2", or the address of a node without a store.</summary>
        public string Name => node.StoreId == 0 ? node.Address : $"store {node.StoreId}";

        /// <summary>The newest sample; an empty one if there is none.</summary>
        public NodeSample Latest => node.Samples.LastOrDefault() ?? new NodeSample();
    }

    extension(RegionStatus region)
    {
        public ulong Size => region.Statistics?.ApproximateSize ?? 0;

        public double ReadsPerSecond =>
            region.Statistics is { Millis: > 0 } load ? load.ReadRequests * 1000.0 / load.Millis : 0;

        public double WritesPerSecond =>
            region.Statistics is { Millis: > 0 } load ? load.WriteRequests * 1000.0 / load.Millis : 0;

        /// <summary>The problems that need attention. Being empty is not one of them.</summary>
        public IEnumerable<RegionProblem> Faults =>
            region.Problems.Where(problem => problem != RegionProblem.EmptyRegion);

        public bool IsOn(ulong storeId) => region.Region.Peers.Any(peer => peer.StoreId == storeId);
    }
}
