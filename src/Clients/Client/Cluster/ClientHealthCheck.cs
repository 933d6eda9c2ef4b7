using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace TiKvActors.Client.Cluster;

/// <summary>
/// Checks that the client can connect and that PD issues timestamps. It doesn't check that every region has a leader.
/// </summary>
internal sealed class ClientHealthCheck(TikvClient client) : IHealthCheck
{
    /// <summary>The timeout of the check. A probe would not wait for the call timeout.</summary>
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(5);

    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context,
        CancellationToken cancellationToken = default
    )
    {
        try
        {
            await client.Connection.GetTimestampsAsync(1, cancellationToken).ConfigureAwait(false);
            return HealthCheckResult.Healthy();
        }
        catch (TikvException e)
        {
            return new HealthCheckResult(context.Registration.FailureStatus, e.Message);
        }
        catch (OperationCanceledException)
        {
            return new HealthCheckResult(context.Registration.FailureStatus, "PD has not issued a timestamp in time");
        }
    }
}
