using System.Collections.Concurrent;
using System.Diagnostics;
using TiKvActors.Host.Playground;
using TiKvActors.Stress.Disks;
using TiKvActors.Stress.Networks;

namespace TiKvActors.Benchmarks.Failover;

/// <summary>A <c>tkv server</c> process with its own network namespace, and a disk that can fail.</summary>
/// <param name="log">Receives the output of the process. Called on any thread.</param>
internal sealed class Server(int host, TapNetwork network, Action<string> log) : IAsyncDisposable
{
    public const int Count = 3;

    // The ids are those of docs/reference/log-events.md.
    private const string DegradedEvent = "TKA140";
    private const string ElectedEvent = "TKA201";

    private readonly ConcurrentQueue<string> _output = new();
    private Process? _process;

    /// <summary>The node's host in the network, from 1.</summary>
    public int Host => host;

    public FaultFs Disk { get; } = new();

    public string Address => AddressOf(host);

    public string PdAddress => $"{network.AddressOf(host)}:2379";

    public int ProcessId => _process!.Id;

    /// <summary>Whether the current process has reported that it is ready, and still runs.</summary>
    public bool HasStarted => CountLines("ready in") > 0 && !_process!.HasExited;

    /// <summary>How often the current process has given up its leaders because it was degraded.</summary>
    public int Evictions => CountLines(DegradedEvent);

    /// <summary>How many elections the current process has won, including those of the meta group.</summary>
    public int Elections => CountLines(ElectedEvent);

    public void Start()
    {
        string[] command =
        [
            .. network.On(host).Split(' '),
            "dotnet",
            typeof(ChildProcess).Assembly.Location,
            "server",
            "--allow-plaintext",
            $"--host={network.AddressOf(host)}",
            $"--data={Disk.Root}",
            $"--join={string.Join(',', Enumerable.Range(1, Count).Select(AddressOf))}",
            "--set=akka.loglevel=INFO",
            "--set=tikv.management.enabled=off",
            "--set=tikv.storage.block-cache-size=1MiB",
        ];
        var start = new ProcessStartInfo(command[0], command[1..]);
        // A killed process can't delete its temporary files.
        start.Environment["TMPDIR"] = Path.GetDirectoryName(Disk.Root);
        _output.Clear();
        _process?.Dispose();
        _process = ChildProcess.Start(start, Disk.Environment);
        _process.OutputDataReceived += OnOutput;
        _process.ErrorDataReceived += OnOutput;
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
    }

    public Task SignalAsync(string signal) => ChildProcess.SignalAsync(_process!, signal);

    public async Task KillAsync()
    {
        if (_process is null)
            return;
        _process.Kill();
        await _process.WaitForExitAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await KillAsync();
        _process?.Dispose();
        Disk.Dispose();
    }

    public override string ToString() => $"node {host}";

    private string AddressOf(int other) => $"{network.AddressOf(other)}:2551";

    private int CountLines(string text) => _output.Count(line => line.Contains(text, StringComparison.Ordinal));

    private void OnOutput(object sender, DataReceivedEventArgs line)
    {
        if (line.Data is null)
            return;
        _output.Enqueue(line.Data);
        log($"{this}: {line.Data}");
    }
}
