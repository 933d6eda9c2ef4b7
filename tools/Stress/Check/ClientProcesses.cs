using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using TiKvActors.Host.Playground;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Stress.Check;

/// <summary>
/// The client processes of a check, each of which runs a <see cref="CheckLoad"/>. A process that is killed is replaced
/// by another, which has its own name and its own history. Each process stops when its standard input is closed.
/// The first process uses gRPC. The others send actor messages, unless the nodes begin with an earlier build.
/// </summary>
/// <param name="certificates">The directory with the clients' certificate; null if the cluster has no TLS.</param>
internal sealed class ClientProcesses(
    CheckOptions options,
    string directory,
    string? certificates,
    Action<string> messages
) : IDisposable
{
    /// <summary>What a process prints when its calls begin.</summary>
    public const string Connected = "connected";

    /// <param name="Id">
    /// The process id, kept here because a disposed <see cref="System.Diagnostics.Process"/> can't tell it.
    /// </param>
    private sealed record Running(Process Process, int Id, string Name);

    private readonly ConcurrentDictionary<int, Running> _running = new();
    private readonly ConcurrentDictionary<int, int> _starts = new();
    private readonly TaskCompletionSource<string> _unexpectedEnd = new(
        TaskCreationOptions.RunContinuationsAsynchronously
    );
    private string _endpoints = "";
    private string _actorEndpoints = "";
    private string _routes = "";

    /// <summary>The running processes by process id. Thread-safe.</summary>
    public IReadOnlyDictionary<int, NetworkEndpoint> Parties =>
        _running.ToDictionary(p => p.Value.Id, p => NetworkEndpoint.Client(p.Key));

    /// <summary>The names that the running processes have in the history.</summary>
    public IEnumerable<string> Names => _running.Values.Select(p => p.Name);

    /// <exception cref="CommandException">
    /// A process has exited on its own. Until that happens, the task doesn't complete.
    /// </exception>
    public async Task EndAsync() => throw Failed(await _unexpectedEnd.Task);

    /// <returns>Completes when all processes are connected.</returns>
    /// <exception cref="CommandException">A process has failed.</exception>
    /// <param name="routes">The addresses to which clients connect instead of the cluster's own.</param>
    public async Task StartAsync(ProcessCluster cluster, IReadOnlyDictionary<string, string> routes)
    {
        _endpoints = cluster.Endpoints;
        _actorEndpoints = cluster.ActorEndpoints;
        _routes = string.Join(',', routes.Select(r => $"{r.Key}={r.Value}"));
        for (var number = 1; number <= options.Processes; number++)
            Start(number);
        foreach (var (number, running) in _running)
        {
            var line = await running.Process.StandardOutput.ReadLineAsync();
            if (line != Connected)
                throw Failed($"client process {number} did not connect; it printed: {line}");
        }
    }

    /// <summary>
    /// Kills a process with SIGKILL. The calls that it was making stay without a completion in the history.
    /// </summary>
    /// <returns>False if the process isn't running at the moment.</returns>
    public async Task<bool> KillAsync(int number)
    {
        if (!_running.TryRemove(number, out var running))
            return false;
        var process = running.Process;
        process.Kill();
        await process.WaitForExitAsync();
        process.Dispose();
        return true;
    }

    public async Task PauseAsync(int number, TimeSpan length, CancellationToken cancellation)
    {
        var process = _running[number].Process;
        await ChildProcess.SignalAsync(process, "STOP");
        await Task.Delay(length, cancellation);
        await ChildProcess.SignalAsync(process, "CONT");
    }

    public void Start(int number)
    {
        var life = _starts.AddOrUpdate(number, 1, (_, last) => last + 1);
        var name = string.Create(CultureInfo.InvariantCulture, $"{number}.{life}");
        var history = Path.Combine(directory, HistoryWriter.FileNameOf(name));
        var clients = (options.Clients + number - 1) / options.Processes;
        var seed = unchecked(options.Seed * 31 + number + (life - 1) * 1_000);
        string Text(int value) => value.ToString(CultureInfo.InvariantCulture);
        var earlier = number == 1 ? options.UpgradeFrom : null;
        var usesActors = number > 1 && options.UpgradeFrom is null;
        var process = ChildProcess.Start(
            earlier?.Stress ?? typeof(ClientProcesses).Assembly.Location,
            [
                "check-client",
                "--endpoint",
                usesActors ? _actorEndpoints : _endpoints,
                .. usesActors ? ["--actors"] : Array.Empty<string>(),
                "--routes",
                _routes,
                "--name",
                name,
                "--clients",
                Text(clients),
                "--keys",
                Text(options.Keys),
                "--seed",
                Text(seed),
                "--history",
                history,
                "--workload",
                CheckOptions.NameOf(options.Workload),
                .. options.Sites is { } sites
                    ? [$"--site={sites.SiteOf(NetworkEndpoint.Client(number))}"]
                    : Array.Empty<string>(),
                .. certificates is null ? Array.Empty<string>() : [$"--certificates={certificates}"],
            ]
        );
        process.ErrorDataReceived += (_, line) =>
        {
            if (line.Data is { } text)
                messages($"client process {name}: {text}");
        };
        process.BeginErrorReadLine();
        _running[number] = new Running(process, process.Id, name);
        _ = WatchAsync(number, process, name);
    }

    /// <exception cref="CommandException">A process has failed.</exception>
    public async Task StopAsync()
    {
        var all = _running.OrderBy(p => p.Key).Select(p => (Number: p.Key, p.Value.Process)).ToList();
        _running.Clear();
        foreach (var (_, process) in all)
            process.StandardInput.Close();
        foreach (var (number, process) in all)
        {
            await process.WaitForExitAsync();
            var status = process.ExitCode;
            process.Dispose();
            if (status != ExitCode.Done)
                throw Failed($"client process {number} ended with exit status {status}");
        }
    }

    public void Dispose()
    {
        foreach (var (process, _, _) in _running.Values)
        {
            if (!process.HasExited)
                process.Kill();
            process.Dispose();
        }

        _running.Clear();
    }

    private static CommandException Failed(string reason) => new(ExitCode.Failed, reason);

    private async Task WatchAsync(int number, Process process, string name)
    {
        try
        {
            await process.WaitForExitAsync();
        }
        catch (InvalidOperationException)
        {
            // The process was killed, and its object is disposed.
        }

        if (_running.TryGetValue(number, out var current) && ReferenceEquals(current.Process, process))
            _unexpectedEnd.TrySetResult($"client process {name} ended unexpectedly");
    }
}
