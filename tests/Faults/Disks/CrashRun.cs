using System.Diagnostics;
using System.Globalization;
using TiKvActors.Client;

namespace TiKvActors.Faults.Disks;

internal sealed record CrashOptions
{
    public int Rounds { get; init; } = 10;

    public int Seed { get; init; } = 1;

    /// <summary>
    /// Whether to bring the directory into a state that a power loss could have left, after each kill.
    /// </summary>
    public bool PowerLoss { get; init; }

    /// <summary>What happens to bytes that were appended but not synced, see <see cref="FaultFs.LosePower"/>.</summary>
    public string Tails { get; init; } = "random";

    /// <summary>The rules of <see cref="FaultFs"/> that apply from the start of each load to the kill.</summary>
    public IReadOnlyList<string> Rules { get; init; } = [];
}

/// <summary>
/// Kills a playground with <c>kill -9</c> during a write load, repeatedly with the same data. After each restart, all
/// acknowledged writes must be stored, and every other write must be stored completely or not at all. At the end the
/// replicas must be equal. Some rounds kill the playground while it starts.
/// </summary>
internal sealed class CrashRun : IDisposable
{
    // The sizes are small, so that every round compacts logs, flushes memory and merges files.
    private const string Hocon = """
        tikv.region.log-limit = 256 KiB
        tikv.internal.region.log-compaction-threshold = 64 KiB
        tikv.internal.region { idle-compaction-interval = 500ms, idle-log-entries = 4 }
        tikv.storage.data.write-buffer-size = 256 KiB
        tikv.internal.storage.data.max-wal-size = 1 MiB
        tikv.internal.storage.raft { write-buffer-size = 256 KiB, max-wal-size = 1 MiB }
        """;

    private readonly CrashOptions _options;
    private readonly TextWriter _output;
    private readonly Random _random;
    private readonly Load _load;
    private readonly TemporaryDirectory _folder = new();
    private readonly FaultFs? _fs;
    private readonly int _portOffset = Ports.FreeOffset();
    private string _lastLoss = "";
    private int _killedAtStart;
    private long _files;

    public CrashRun(CrashOptions options, TextWriter output)
    {
        _options = options;
        _output = output;
        _random = new Random(options.Seed);
        _load = new Load(24, options.Seed);
        File.WriteAllText(_folder.File("crash.conf"), Hocon);
        if (options.PowerLoss)
            _fs = new FaultFs();
    }

    private string Data => _fs?.Root ?? _folder.Path;

    /// <returns>A summary of the run for the user.</returns>
    /// <exception cref="LostWriteException"/>
    /// <exception cref="InvalidOperationException">The playground does not start.</exception>
    public async Task<string> RunAsync()
    {
        var clock = Stopwatch.StartNew();
        for (var round = 1; round <= _options.Rounds; round++)
        {
            try
            {
                await RoundAsync();
            }
            catch (Exception e)
                when (e is LostWriteException or InvalidOperationException or TimeoutException or TikvException)
            {
                throw new LostWriteException(
                    $"round {round} of seed {_options.Seed}: {e.Message}\nthe power loss before it:\n{_lastLoss}"
                );
            }

            await _output.WriteLineAsync(
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"round {round}: {_load.Acknowledged:N0} writes acknowledged so far, "
                        + $"{clock.Elapsed.TotalSeconds:0} s"
                )
            );
        }

        await EndAsync();
        var losses = _options.PowerLoss ? $"{_files:N0} files lost something unsynced; " : "";
        return string.Create(
            CultureInfo.InvariantCulture,
            $"{_options.Rounds} kills ({_killedAtStart} of them while "
                + $"starting){(_options.PowerLoss ? " with loss of power" : "")} in {clock.Elapsed.TotalSeconds:0} s; "
                + $"{losses}{_load.Acknowledged:N0} acknowledged writes are there; "
                + $"of {_load.UnknownThatHappened + _load.UnknownThatDidNot} unanswered ones "
                + $"{_load.UnknownThatHappened} are wholly there and {_load.UnknownThatDidNot} wholly absent; "
                + $"replicas are equal"
        );
    }

    public void Dispose()
    {
        _fs?.Dispose();
        _folder.Dispose();
    }

    private async Task RoundAsync()
    {
        if (_random.Next(7) == 0)
        {
            await using var starting = PlaygroundProcess.Launch(Arguments, _portOffset, _fs?.Environment);
            // The process is killed at a random moment of its start.
            await Task.Delay(_random.Next(4_000));
            await starting.KillAsync();
            _killedAtStart++;
        }
        else
        {
            await using var playground = await StartAsync();
            await using var tikv = await ConnectAsync(playground);
            var client = tikv.Raw;
            await _load.VerifyAsync(client);
            using var stop = new CancellationTokenSource();
            var before = _load.Acknowledged;
            _fs?.Set([.. _options.Rules]);
            var load = _load.RunAsync(client, stop.Token);
            await Eventually.TrueAsync(
                () => _load.Acknowledged > before || load.IsCompleted,
                () => $"the first write: {playground.Output}"
            );
            await Task.WhenAny(load, Task.Delay(_random.Next(1_500), stop.Token));
            await playground.KillAsync();
            await stop.CancelAsync();
            await load;
        }

        if (_fs is null)
            return;
        _fs.Set();
        _lastLoss = _fs.LosePower(_random.Next(2) == 0, _options.Tails, (ulong)_random.Next());
        _files += _lastLoss.Count(c => c == '\n');
    }

    private async Task EndAsync()
    {
        await using (var playground = await StartAsync())
        {
            await using var tikv = await ConnectAsync(playground);
            await _load.VerifyAsync(tikv.Raw);
            if (await playground.TerminateAsync() is not 0 and var status)
                throw new InvalidOperationException($"exit status {status}:\n{playground.Output}");
        }

        await Replicas.CheckAsync(Data, StartAsync);
    }

    private string Arguments => $"--data \"{Data}\" --config \"{_folder.File("crash.conf")}\"";

    /// <summary>Starts the playground, and checks that it logs no errors.</summary>
    private async Task<PlaygroundProcess> StartAsync()
    {
        var playground = PlaygroundProcess.Launch(Arguments, _portOffset, _fs?.Environment);
        try
        {
            await Eventually.TrueAsync(
                () => playground.Ready.IsCompleted || HasErrors(playground),
                () => $"the playground to serve:\n{playground.Output}"
            );
            if (!playground.Ready.IsCompletedSuccessfully || HasErrors(playground))
                throw new InvalidOperationException(
                    $"the playground does not start as it should:\n{playground.Output}"
                );
            return playground;
        }
        catch
        {
            await playground.DisposeAsync();
            throw;
        }
    }

    private static bool HasErrors(PlaygroundProcess playground) =>
        playground.Output.Contains("[ERROR]", StringComparison.Ordinal);

    private static Task<TikvClient> ConnectAsync(PlaygroundProcess playground) =>
        TikvClient.ConnectAsync(playground.Endpoint, new TikvClientOptions { CallTimeout = TimeSpan.FromSeconds(30) });
}
