using System.Diagnostics;
using System.Text.Json;
using TiKvActors.Client;
using TiKvActors.Host.Terminal;
using TiKvActors.Stress;

namespace TiKvActors.Benchmarks.Restarts;

/// <summary>Three processes of <see cref="Instance"/>, each with its own callers.</summary>
internal sealed class EmbeddedDeployment(
    string directory,
    IReadOnlyDictionary<string, string> environment,
    LongestCall calls,
    Action<string> log
) : IDeployment
{
    private readonly int _portOffset = ProcessCluster.FreePortOffset(IDeployment.Nodes);
    private readonly Process?[] _processes = new Process?[IDeployment.Nodes];

    private TikvClient Client => field ??= new TikvClient(Instance.EndpointsAt(_portOffset));

    public async Task StartAsync(CancellationToken cancellation)
    {
        await Task.WhenAll(Enumerable.Range(0, IDeployment.Nodes).Select(node => ResumeAsync(node, cancellation)));
        await Callers.SplitAsync(Client, cancellation);
    }

    public async Task<int> FindPdAsync(CancellationToken cancellation)
    {
        var report = await Client.Admin.Monitoring.GetReportAsync(null, cancellation);
        return Array.IndexOf(Instance.AddressesAt(_portOffset), report.Cluster.Pd);
    }

    public async Task StopAsync(int node, bool kills)
    {
        using var process = _processes[node];
        _processes[node] = null;
        if (process is null)
            return;
        if (kills)
            process.Kill();
        else
            process.StandardInput.Close();
        await process.WaitForExitAsync();
    }

    public Task ResumeAsync(int node, CancellationToken cancellation)
    {
        var ready = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var process = Instance.Start(node, _portOffset, Path.Combine(directory, $"node-{node}"), environment);
        _processes[node] = process;
        process.OutputDataReceived += (_, line) => Receive(line.Data);
        process.ErrorDataReceived += (_, line) => log($"node {node + 1}: {line.Data}");
        process.BeginOutputReadLine();
        process.BeginErrorReadLine();
        return ready.Task.WaitAsync(cancellation);

        void Receive(string? line)
        {
            if (line is null)
                ready.TrySetException(new CommandException(ExitCode.Failed, $"node {node + 1} has ended"));
            else if (line == Instance.Ready)
                ready.SetResult();
            else
                calls.Add(JsonSerializer.Deserialize<Callers.Outcome>(line)!);
        }
    }

    public async ValueTask DisposeAsync()
    {
        await Client.DisposeAsync();
        for (var node = 0; node < IDeployment.Nodes; node++)
            await StopAsync(node, kills: true);
    }
}
