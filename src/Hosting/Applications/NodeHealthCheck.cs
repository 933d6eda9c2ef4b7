using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace TiKvActors.Hosting.Applications;

/// <summary>Reports whether the node is ready, and otherwise what is missing.</summary>
internal sealed class NodeHealthCheck(TikvService node) : IHealthCheck
{
    public const string Name = "tikv-node";

    public Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context,
        CancellationToken cancellationToken = default
    ) => CheckAsync(node, cancellationToken);

    public static Task<HealthCheckResult> CheckAsync(TikvService node, CancellationToken cancellationToken) =>
        node.CheckHealthAsync().WaitAsync(cancellationToken);
}
