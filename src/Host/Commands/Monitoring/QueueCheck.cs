using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Client.Queues;
using TiKvActors.Cluster.Diagnosis;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Host.Commands.Monitoring;

/// <summary>Checks the queues of .NET programs, of which the nodes know nothing.</summary>
internal static class QueueCheck
{
    private const string Name = "queues";
    private const int MaxQuoted = 5;

    /// <summary>Each keyspace needs a client of its own, and there may be thousands.</summary>
    private static readonly TimeSpan _timeLimit = TimeSpan.FromSeconds(5);

    /// <summary>Adds the check to a report, unless the cluster has no queues, or may not serve them.</summary>
    /// <param name="connect">Returns a client for a keyspace.</param>
    public static async Task<Finding?> RunAsync(
        ClusterReport report,
        AdminApi admin,
        Func<string?, TikvClient> connect,
        CancellationToken cancellation
    )
    {
        var hasKeyspaces = report.Identity?.ApiVersion == APIVersion.V2;
        var isCritical = FindingPrinter.Worst(report) == Finding.Types.Severity.Critical;
        if (isCritical || !(hasKeyspaces || report.Identity?.KeyKind == KeyKind.Transactional))
            return null;
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        limit.CancelAfter(_timeLimit);
        var problems = new List<string?>();
        try
        {
            foreach (var keyspace in hasKeyspaces ? await ListKeyspacesAsync(admin, limit.Token) : [null])
            {
                await using var client = connect(keyspace);
                var queues = await QueueSummary.ListAsync(client.Transactions, limit.Token);
                var place = keyspace is null or "DEFAULT" ? "" : $"in keyspace {keyspace}, ";
                problems.AddRange(queues.Select(queue => queue.Problem is null ? null : place + queue.Problem));
            }
        }
        catch (Exception e)
            when (e is TikvException or OperationCanceledException && !cancellation.IsCancellationRequested)
        {
            // The result is "unknown". The user may lack a grant, and other checks explain an outage.
            report.SkippedChecks.Add(Name);
        }

        if (problems.Count > 0 || report.SkippedChecks.Contains(Name))
            report.Checks.Add(Name);
        if (problems.OfType<string>().ToList() is not [_, ..] found)
            return null;
        var subject = FindingText.Count((ulong)found.Count, "queue");
        return FindingText
            .Warning(
                Name,
                $"{subject} {(found.Count == 1 ? "needs" : "need")} attention",
                "tkv queue list shows all of them"
            )
            .Quoting(found.Take(MaxQuoted));
    }

    private static async Task<List<string?>> ListKeyspacesAsync(AdminApi admin, CancellationToken cancellation)
    {
        var keyspaces = await admin.Keyspaces.ListAsync(cancellation);
        return
        [
            .. keyspaces.Where(keyspace => keyspace.State == KeyspaceState.Enabled).Select(keyspace => keyspace.Name),
        ];
    }
}
