using TiKvActors.Client.Cluster;
using TiKvActors.Client.Diagnostics;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Raw;

internal sealed partial class RawClient(ClusterConnection connection) : IRawClient
{
    public ITikvSerializer Serializer => connection.Environment.Options.Serializer;

    private RegionRouter Router => connection.Router;

    private RegionBatcher Batcher => new(Router, connection.Environment);

    private RawKeySpace Keys => connection.Keys;

    private ClientTelemetry Telemetry => connection.Environment.Telemetry;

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
