using TiKvActors.Client.Cluster;
using TiKvActors.Client.Diagnostics;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Raw;

internal sealed partial class RawClient(ClusterConnection cluster) : IRawClient
{
    public ITikvSerializer Serializer => cluster.Environment.Options.Serializer;

    private RegionRouter Router => cluster.Router;

    private RegionBatcher Batcher => new(Router, cluster.Environment);

    private RawKeySpace Keys => cluster.Keys;

    private ClientTelemetry Telemetry => cluster.Environment.Telemetry;

    private static void Check(string? error)
    {
        if (error is not null)
            throw new InvalidRequestException(error);
    }

    /// <returns>The TTL in seconds, rounded up; 0 for keys that do not expire.</returns>
    private static ulong TtlSeconds(TimeSpan? ttl)
    {
        long? seconds = ttl is null ? null : (long)Math.Ceiling(ttl.Value.TotalSeconds);
        Check(Protocol.RequestLimits.CheckTtl(seconds));
        return (ulong)(seconds ?? 0);
    }
}
