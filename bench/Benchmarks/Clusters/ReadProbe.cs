using System.CommandLine;
using System.Diagnostics;
using System.Text.Json;
using TiKvActors.Client;
using TiKvActors.Host.Bench;
using TiKvActors.Host.Playground;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Benchmarks.Clusters;

/// <summary>
/// Measures point reads and timestamps beside other work, from a child process. In the process of that work they would
/// wait for its threads and its garbage collector. The child measures from one line of its input to the next, and
/// responds with a line of JSON.
/// </summary>
internal sealed class ReadProbe : IDisposable
{
    /// <param name="Errors">The gets and timestamps that failed.</param>
    public sealed record Result(TimeSpan GetMedian, TimeSpan GetP99, TimeSpan TimestampP99, long Errors);

    private const string CommandName = "read-probe";

    private static readonly TimeSpan _interval = TimeSpan.FromMilliseconds(20);

    private readonly Process _process;

    private ReadProbe(Process process) => _process = process;

    /// <summary>Starts the child, which stores one raw key.</summary>
    /// <param name="messages">Receives the errors of the child. Called on any thread.</param>
    public static async Task<ReadProbe> StartAsync(
        string endpoints,
        Action<string> messages,
        CancellationToken cancellation
    )
    {
        var process = ChildProcess.Start(typeof(ReadProbe).Assembly.Location, [CommandName, endpoints]);
        process.ErrorDataReceived += (_, line) =>
        {
            if (line.Data is not null)
                messages(line.Data);
        };
        process.BeginErrorReadLine();
        var probe = new ReadProbe(process);
        // The first result comes when the child has connected.
        await probe.MeasureAsync(Task.CompletedTask, cancellation);
        return probe;
    }

    /// <summary>Returns the command that the child runs. It ends with its standard input.</summary>
    public static Command CreateCommand()
    {
        var endpoints = new Argument<string>("ENDPOINTS");
        var command = new Command(CommandName, "Measure reads beside a benchmark (internal)") { endpoints };
        command.Hidden = true;
        command.SetAction((parsed, cancellation) => ServeAsync(parsed.GetRequiredValue(endpoints), cancellation));
        return command;
    }

    /// <summary>Measures until the work has ended, and passes its exception on.</summary>
    public async Task<Result> MeasureAsync(Task work, CancellationToken cancellation)
    {
        await _process.StandardInput.WriteLineAsync("begin");
        await work;
        await _process.StandardInput.WriteLineAsync("end");
        var response = await _process.StandardOutput.ReadLineAsync(cancellation)
            ?? throw new CommandException(ExitCode.Failed, "the process of the point reads has ended");
        return JsonSerializer.Deserialize<Result>(response)!;
    }

    public void Dispose()
    {
        _process.Kill();
        _process.Dispose();
    }

    private static async Task ServeAsync(string endpoints, CancellationToken cancellation)
    {
        await using var client = await TikvClient.ConnectAsync(endpoints, new TikvClientOptions(), cancellation);
        await client.Raw.PutAsync(LoadGenerator.EndKey, new byte[100], null, cancellation);
        while (await Console.In.ReadLineAsync(cancellation) is not null)
        {
            // Reading the console blocks its thread.
            var end = Task.Run(Console.ReadLine, cancellation);
            var result = await ReadUntilAsync(client, end, cancellation);
            await Console.Out.WriteLineAsync(JsonSerializer.Serialize(result), cancellation);
        }
    }

    /// <summary>Begins calls at fixed times, so that a stall counts for all calls that it has delayed.</summary>
    private static async Task<Result> ReadUntilAsync(TikvClient client, Task end, CancellationToken cancellation)
    {
        var gets = new LatencyHistogram();
        var timestamps = new LatencyHistogram();
        var calls = new List<Task<bool>>();
        using var timer = new PeriodicTimer(_interval);
        do
        {
            calls.Add(TryAsync(() => client.Raw.GetAsync(LoadGenerator.EndKey, cancellation), gets));
            calls.Add(TryAsync(() => client.Admin.GetTimestampAsync(cancellation), timestamps));
            await timer.WaitForNextTickAsync(cancellation);
        } while (!end.IsCompleted);

        var successes = await Task.WhenAll(calls);
        var errors = successes.Count(isSuccess => !isSuccess);
        return new Result(gets.Percentile(0.5), gets.Percentile(0.99), timestamps.Percentile(0.99), errors);
    }

    private static async Task<bool> TryAsync(Func<Task> call, LatencyHistogram latencies)
    {
        var began = Stopwatch.GetTimestamp();
        try
        {
            await call();
            return true;
        }
        catch (TikvException)
        {
            return false;
        }
        finally
        {
            latencies.Record(Stopwatch.GetElapsedTime(began));
        }
    }
}
