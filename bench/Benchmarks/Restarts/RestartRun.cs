namespace TiKvActors.Benchmarks.Restarts;

/// <summary>Three nodes, each in its own process, and the callers that use them.</summary>
internal interface IDeployment : IAsyncDisposable
{
    const int Nodes = 3;

    /// <summary>Starts all nodes, and then the callers.</summary>
    Task StartAsync(CancellationToken cancellation);

    /// <summary>Returns the index of the node that runs PD.</summary>
    Task<int> FindPdAsync(CancellationToken cancellation);

    Task StopAsync(int node, bool kills);

    /// <summary>Starts a stopped node, and waits until it is ready.</summary>
    Task ResumeAsync(int node, CancellationToken cancellation);
}

/// <summary>Restarts the nodes of a deployment one at a time, and notes the longest call of each step.</summary>
internal sealed class RestartRun
{
    /// <summary>The longest calls, in milliseconds.</summary>
    /// <param name="Quiet">That of a pause before the first restart.</param>
    public sealed record Result(long Quiet, List<long> Stops, List<long> Returns, long Failures);

    private static readonly TimeSpan _warmup = TimeSpan.FromSeconds(10);

    /// <summary>A node stays down for this long, so that the calls which its stop has delayed count for that.</summary>
    private static readonly TimeSpan _downtime = TimeSpan.FromSeconds(1);

    public required int Rounds { get; init; }

    /// <summary>The time between a node's being ready and the stop of the next one.</summary>
    public required TimeSpan Pause { get; init; }

    public required bool Kills { get; init; }

    public required Action<string> Log { get; init; }

    public async Task<Result> MeasureAsync(IDeployment deployment, LongestCall calls, CancellationToken cancellation)
    {
        await calls.TakeAfterAsync(_warmup, cancellation);
        var quiet = await calls.TakeAfterAsync(_warmup / 2, cancellation);
        List<long> stops = [];
        List<long> returns = [];
        while (stops.Count < Rounds * IDeployment.Nodes)
        {
            var node = await deployment.FindPdAsync(cancellation);
            Log($"{DateTime.UtcNow:HH:mm:ss.fff} node {node + 1} stops");
            await deployment.StopAsync(node, Kills);
            stops.Add(await calls.TakeAfterAsync(_downtime, cancellation));
            await deployment.ResumeAsync(node, cancellation);
            returns.Add(await calls.TakeAfterAsync(Pause, cancellation));
            Log($"the longest call took {stops[^1]} ms at the stop, and {returns[^1]} ms after the return");
        }

        return new Result(quiet, stops, returns, calls.Failures);
    }
}
