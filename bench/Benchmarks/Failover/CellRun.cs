using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Benchmarks.Failover;

/// <summary>Measures one cell: starts the load, injects the fault, removes it, and checks the cluster.</summary>
internal sealed class CellRun(FailoverCluster cluster, Cell cell, Action<string> log, CancellationToken cancellation)
{
    /// <summary>How long requests must be served during a fault. Longer than a cycle of an intermittent one.</summary>
    private static readonly TimeSpan _stableTime = TimeSpan.FromSeconds(6);

    /// <summary>How long requests must be served before and after a fault.</summary>
    private static readonly TimeSpan _settleTime = TimeSpan.FromSeconds(2);

    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(100);

    private readonly CellResult _result = new(cell);
    private string _phase = "before the fault";

    public async Task<CellResult> RunAsync()
    {
        try
        {
            await MeasureAsync(await cluster.ArrangeAsync(cell.Victim, cancellation));
        }
        catch (Exception e) when (e is TimeoutException or TikvException)
        {
            _result.Failures.Add($"{_phase}: {e.Message}");
        }

        return _result;
    }

    private async Task MeasureAsync(FaultTarget target)
    {
        await using var client = cluster.CreateClient(target.Victims[0]);
        await using var load = new FailoverLoad(client, cell);
        await SettleAsync(load);
        var before = await cluster.WaitUntilWholeAsync(cancellation);
        // The balancers must not return leaders between two outages. In other cells they would change the roles.
        if (cell is { Victim: Victim.Data, Fault.IsIntermittent: true })
            await cluster.ChangeBalancersAsync(SchedulerChange.Resume, cancellation);

        _phase = "during the fault";
        await InjectAsync(target, load);

        _phase = "after the fault";
        await SettleAsync(load);
        var after = await cluster.WaitUntilWholeAsync(cancellation);
        foreach (var server in cluster.Servers)
        {
            var isDowned = UidOf(server, before) != UidOf(server, after);
            JudgeNode(server, isVictim: cell.Victim != Victim.All && target.Victims.Contains(server), isDowned);
        }

        _result.Failures.AddRange(await load.VerifyAsync(cancellation));
    }

    private async Task InjectAsync(FaultTarget target, FailoverLoad load)
    {
        log($"{cell.Name} begins at {string.Join(", ", target.Victims)}");
        using var end = new CancellationTokenSource();
        var elections = cluster.Servers.Sum(server => server.Elections);
        var began = load.Now;
        var injection = cell.Fault.InjectAsync(target, end.Token);
        try
        {
            await TimeRecoveryAsync(load, began);
            _result.Elections = cluster.Servers.Sum(server => server.Elections) - elections;
            if (cell.MustKeepLeaders && _result.Elections > 0)
                _result.Failures.Add("leaders changed");
            if (cell.MustServe)
                await DiagnoseAsync(target);
        }
        finally
        {
            await end.CancelAsync();
            await injection;
            log($"{cell.Name} ends");
        }
    }

    private async Task TimeRecoveryAsync(FailoverLoad load, TimeSpan began)
    {
        await Task.Delay(cell.Fault.MinDuration, cancellation);
        // No miss is known before the first deadline has passed.
        if (cell.MustServe && !await IsServedAsync(load, since: began + cell.Deadline, _stableTime))
            _result.Failures.Add("requests were not served while the fault lasted");
        foreach (var (kind, outageEnd) in load.OutageEnds())
        {
            var seconds = Math.Round(Math.Max(0, (outageEnd - began).TotalSeconds), 1);
            _result.RecoverySeconds[kind] = load.Now - outageEnd >= _stableTime ? seconds : null;
        }
    }

    private async Task DiagnoseAsync(FaultTarget target)
    {
        await using var client = new TikvClient(target.Peer.PdAddress);
        var report = await client.Admin.Monitoring.GetReportAsync(null, cancellation);
        _result.Diagnosis.AddRange(
            from finding in report.Findings
            where finding.Severity != Finding.Types.Severity.Note
            where target.Victims.Any(victim => finding.Problem.Contains(victim.Address, StringComparison.Ordinal))
            select finding.Problem
        );
    }

    private void JudgeNode(Server server, bool isVictim, bool isDowned)
    {
        var name = isVictim ? "the victim" : $"healthy {server}";
        var isEvicted = server.Evictions > 0;
        if (isEvicted)
            _result.Evicted.Add(name);
        if (isDowned)
            _result.Downed.Add(name);
        if (!isVictim && (isDowned || isEvicted))
            _result.Failures.Add($"{name} was {(isDowned ? "downed" : "evicted")}");
    }

    private static long UidOf(Server server, ClusterReport report) =>
        report.Cluster.Members.First(member => member.Address == server.Address).Uid;

    private async Task SettleAsync(FailoverLoad load)
    {
        if (!await IsServedAsync(load, since: load.Now, _settleTime))
            throw new TimeoutException("requests are not served");
    }

    /// <summary>Waits until there has been no outage for the duration. Returns false after the timeout.</summary>
    private async Task<bool> IsServedAsync(FailoverLoad load, TimeSpan since, TimeSpan duration)
    {
        while (load.Now - load.OutageEnds().Values.Append(since).Max() < duration)
        {
            if (load.Now - since > _timeout)
                return false;
            await Task.Delay(_pollInterval, cancellation);
        }

        return true;
    }
}
