using System.Diagnostics;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Client.Queues;
using TiKvActors.Cluster.Diagnosis;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.WebConsole.Cluster;

/// <summary>
/// Adds the queues of .NET programs to cluster reports, because the nodes know nothing of them. The console,
/// <c>diagnose</c> and <c>top</c> all use it, so that they agree. Reports in quick succession share a result.
/// Thread-safe.
/// </summary>
internal sealed class QueueCheck
{
    /// <summary>How long a page or a screen that refreshes itself waits for a new result.</summary>
    public static readonly TimeSpan ShortWait = TimeSpan.FromSeconds(1);

    private const string Name = "queues";
    private const int MaxQuoted = 5;

    /// <summary>Each keyspace needs a client of its own, and there may be thousands.</summary>
    private static readonly TimeSpan _timeLimit = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan _interval = TimeSpan.FromSeconds(5);

    private readonly Lock _gate = new();
    private Task<Result>? _latest;
    private volatile Result? _previous;

    /// <summary>Makes the next report read the queues again, because one has been changed.</summary>
    public void Reset()
    {
        lock (_gate)
        {
            _latest = null;
            _previous = null;
        }
    }

    /// <summary>Adds the check to a report, unless the cluster has no queues, or may not serve them.</summary>
    /// <param name="connect">Returns a new client for a keyspace.</param>
    /// <param name="wait">How long to wait for a new result. After that the last one applies, if it is recent.</param>
    /// <param name="namesQueues">False for a reader who may not see data.</param>
    public async Task AddToAsync(
        ClusterReport report,
        Func<string?, TikvClient> connect,
        TimeSpan wait,
        bool namesQueues,
        CancellationToken cancellation
    )
    {
        var hasKeyspaces = report.Identity?.ApiVersion == APIVersion.V2;
        var isCritical = report.Findings.Any(finding => finding.Severity == Finding.Types.Severity.Critical);
        if (isCritical || !(hasKeyspaces || report.Identity?.KeyKind == KeyKind.Transactional))
            return;
        var (latest, previous) = Refresh(() => ReadAsync(hasKeyspaces, connect));
        await ((Task)latest).WaitAsync(wait, cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellation.ThrowIfCancellationRequested();
        var result = latest.IsCompleted ? await latest.ConfigureAwait(false) : previous;
        if (result is not { IsComplete: true })
            report.SkippedChecks.Add(Name);
        if (result is not { IsComplete: true, Problems: [] })
            report.Checks.Add(Name);
        if (result?.Problems.OfType<string>().ToList() is not [_, ..] found)
            return;
        var subject = FindingText.Count((ulong)found.Count, "queue");
        var problem = $"{subject} {(found.Count == 1 ? "needs" : "need")} attention";
        var finding = FindingText.Warning(Name, problem, "run tkv queue list to see all of them");
        report.Insert(finding.Quoting(namesQueues ? found.Take(MaxQuoted) : []));
    }

    /// <summary>Returns whether a report lacks the check, because not all queues could be read in time.</summary>
    public static bool IsMissingFrom(ClusterReport report) => report.SkippedChecks.Contains(Name);

    private (Task<Result> Latest, Result? Previous) Refresh(Func<Task<Result>> read)
    {
        lock (_gate)
        {
            var isFresh = _previous?.Age < _interval;
            if (_latest is null || (_latest.IsCompleted && !isFresh))
                _latest = Task.Run(async () => _previous = await read());
            return (_latest, _previous?.Age < 2 * (_interval + _timeLimit) ? _previous : null);
        }
    }

    private static async Task<Result> ReadAsync(bool hasKeyspaces, Func<string?, TikvClient> connect)
    {
        using var limit = new CancellationTokenSource(_timeLimit);
        var problems = new List<string?>();
        try
        {
            foreach (var keyspace in hasKeyspaces ? await ListKeyspacesAsync(connect, limit.Token) : [null])
            {
                await using var client = connect(keyspace);
                var queues = await QueueSummary.ListAsync(client.Transactions, limit.Token, maxCountedJobs: 1);
                var place = keyspace is null or "DEFAULT" ? "" : $"in keyspace {keyspace}, ";
                problems.AddRange(queues.Select(queue => queue.Problem is null ? null : place + queue.Problem));
            }

            return new Result(problems, IsComplete: true);
        }
        catch (Exception e) when (e is TikvException or OperationCanceledException)
        {
            // The result is "unknown". The user may lack a grant, and other checks explain an outage.
            return new Result(problems, IsComplete: false);
        }
    }

    private static async Task<List<string?>> ListKeyspacesAsync(
        Func<string?, TikvClient> connect,
        CancellationToken cancellation
    )
    {
        await using var client = connect(null);
        var keyspaces = await client.Admin.Keyspaces.ListAsync(cancellation);
        return
        [
            .. keyspaces.Where(keyspace => keyspace.State == KeyspaceState.Enabled).Select(keyspace => keyspace.Name),
        ];
    }

    /// <param name="Problems">One for each queue; null if it has none.</param>
    private sealed record Result(List<string?> Problems, bool IsComplete)
    {
        private readonly long _readAt = Stopwatch.GetTimestamp();

        public TimeSpan Age => Stopwatch.GetElapsedTime(_readAt);
    }
}
