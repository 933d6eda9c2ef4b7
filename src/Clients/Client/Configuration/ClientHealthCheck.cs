using Microsoft.Extensions.Diagnostics.HealthChecks;
using TiKvActors.Client.Queues;
using TiKvActors.Client.Tables;

namespace TiKvActors.Client;

/// <summary>
/// Checks that the client can connect and that PD issues timestamps. It doesn't check that every region has a leader.
/// It is degraded while an index of a table that the program has used is pending, unbuilt or different, and
/// while one of its queues needs attention.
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
        }
        catch (TikvException e)
        {
            return new HealthCheckResult(context.Registration.FailureStatus, e.Message);
        }
        catch (OperationCanceledException)
        {
            return new HealthCheckResult(context.Registration.FailureStatus, "PD has not issued a timestamp in time");
        }

        try
        {
            var problems = await TableHealth
                .FindProblemsAsync(client.Transactions, cancellationToken)
                .ConfigureAwait(false);
            var queues = QueueMonitor.Of(TableCatalog.Of(client.Transactions));
            problems.AddRange(await queues.FindProblemsAsync(cancellationToken).ConfigureAwait(false));
            return problems.Count == 0
                ? HealthCheckResult.Healthy()
                : HealthCheckResult.Degraded(string.Join('\n', problems));
        }
        catch (Exception e) when (e is TikvException or OperationCanceledException)
        {
            return HealthCheckResult.Degraded($"the tables and queues could not be checked: {e.Message}");
        }
    }
}
