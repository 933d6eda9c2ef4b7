using TiKvActors.Client.Cluster;
using TiKvActors.Protocol.Keys;
using TiKvActors.Routing;

namespace TiKvActors.Client;

/// <summary>
/// Reads and writes raw keys, each one independently, without transactions. <see cref="TikvClient"/> describes timeouts and errors.
/// Thread-safe.
/// </summary>
public sealed partial class RawApi
{
    private readonly ClusterConnection _cluster;
    private readonly RegionRouter _router;
    private readonly RawKeySpace _keys;

    internal RawApi(ClusterConnection cluster) => (_cluster, _router, _keys) = (cluster, cluster.Router, cluster.Keys);

    private Call Start(Operation operation, CallKind kind, CancellationToken cancellation) => _cluster.Start(operation, kind, cancellation);

    private static void Check(string? complaint)
    {
        if (complaint is not null)
            throw new InvalidRequestException(complaint);
    }

    /// <returns>The TTL in seconds, rounded up; 0 for keys that do not expire.</returns>
    private static ulong TtlSeconds(TimeSpan? ttl)
    {
        long? seconds = ttl is null ? null : (long)Math.Ceiling(ttl.Value.TotalSeconds);
        Check(Protocol.RequestLimits.CheckTtl(seconds));
        return (ulong)(seconds ?? 0);
    }
}
