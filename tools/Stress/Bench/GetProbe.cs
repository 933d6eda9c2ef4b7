using System.CommandLine;
using System.Diagnostics;
using System.Text.Json;
using TiKvActors.Client;
using TiKvActors.Host.Bench;
using TiKvActors.Host.Playground;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Stress.Bench;

/// <summary>
/// Measures point reads from a child process. In the process of the load they would wait for its threads and its
/// garbage collector. The child reads a line of JSON for each measurement, and answers with one.
/// </summary>
internal sealed class GetProbe : IDisposable
{
    public sealed record Result(TimeSpan Median, TimeSpan P99, long Errors);

    private const string CommandName = "get-probe";
    private const int GetsPerSecond = 50;

    /// <summary>Enough that a slow get doesn't delay the next ones.</summary>
    private const int Callers = 5 * GetsPerSecond;

    private readonly Process _process;

    /// <param name="messages">Receives the errors of the child. Called on any thread.</param>
    public GetProbe(string endpoints, Action<string> messages)
    {
        _process = ChildProcess.Start(typeof(GetProbe).Assembly, [CommandName, endpoints]);
        _process.ErrorDataReceived += (_, line) =>
        {
            if (line.Data is not null)
                messages(line.Data);
        };
        _process.BeginErrorReadLine();
    }

    /// <summary>Returns the command that the child runs. It ends with its standard input.</summary>
    public static Command CreateCommand()
    {
        var endpoints = new Argument<string>("ENDPOINTS");
        var command = new Command(CommandName, "Run the point reads of 'tkv bench overload' (internal)") { endpoints };
        command.Hidden = true;
        command.SetAction((parsed, cancellation) => ServeAsync(parsed.GetRequiredValue(endpoints), cancellation));
        return command;
    }

    /// <summary>Reads for as long as the load lasts.</summary>
    public async Task<Result> MeasureAsync(LoadOptions load, CancellationToken cancellation)
    {
        var options = load with { Clients = Callers, Rate = GetsPerSecond, ValueBytes = 0 };
        await _process.StandardInput.WriteLineAsync(JsonSerializer.Serialize(options));
        var answer = await _process.StandardOutput.ReadLineAsync(cancellation)
            ?? throw new CommandException(ExitCode.Failed, "the process of the point reads has ended");
        return JsonSerializer.Deserialize<Result>(answer)!;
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
        var mix = LoadGenerator.Only((_, _, token) => client.Raw.GetAsync(LoadGenerator.EndKey, token));
        while (await Console.In.ReadLineAsync(cancellation) is { } line)
        {
            var gets = await LoadGenerator.RunAsync(
                JsonSerializer.Deserialize<LoadOptions>(line)!,
                mix,
                null,
                cancellation
            );
            var result = new Result(
                gets.Latencies.Percentile(0.5),
                gets.Latencies.Percentile(0.99),
                gets.Errors.Sum(e => e.Value)
            );
            await Console.Out.WriteLineAsync(JsonSerializer.Serialize(result));
        }
    }
}
