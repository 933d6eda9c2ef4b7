using TiKvActors.Host.Terminal;
using TiKvActors.Storage;

namespace TiKvActors.Host.Playground;

/// <summary>
/// Runs in the process that <see cref="NodeProcess"/> starts: serves until standard input is closed or has the command
/// to stop. Each line gets one response.
/// </summary>
internal sealed class NodeProcessMain
{
    public const string ResponsePrefix = "tkv-node-answer ";
    public const string Refusal = "tkv-node-refusal ";

    /// <summary>Asks for a response once clients are served.</summary>
    public const string ClientsServed = "clients-served";

    /// <summary>Asks what the node lacks to be ready.</summary>
    public const string Missing = "missing";

    /// <summary>Stops the store after it has transferred its leaders to other stores.</summary>
    public const string Stop = "stop";

    /// <summary>Stops the store without transferring leaders, because the other stores stop as well.</summary>
    public const string StopImmediately = "stop-at-once";

    private enum End
    {
        Stop,
        StopImmediately,

        /// <summary>The parent process has exited.</summary>
        Orphan,
    }

    /// <summary>How long the store may take to close its engines after its parent has stopped.</summary>
    private static readonly TimeSpan _orphanTimeout = TimeSpan.FromSeconds(20);

    private readonly PlaygroundNode _node;
    private readonly Output _output;

    public NodeProcessMain(int number, string root, PlaygroundOptions options, Output output)
    {
        _output = output;
        _node = new PlaygroundNode(number, root, options, output.Alert);
    }

    /// <exception cref="StorageException">
    /// The store cannot be opened, or its files were later found to be damaged.
    /// </exception>
    public async Task RunAsync(TextReader commands, CancellationToken cancellation)
    {
        // The parent waits for this response after it has started the process.
        await _node.StartAsync();
        WriteLine(ResponsePrefix + "serving");
        var executing = ExecuteCommandsAsync(commands, cancellation);
        var ended = await Task.WhenAny(executing, _node.Ended);
        End? end = ended == executing ? await executing : null;
        var stopping = _node.StopAsync(transfersLeaders: end == End.Stop);
        if (
            end == End.Orphan
            && await Task.WhenAny(stopping, Task.Delay(_orphanTimeout, CancellationToken.None)) != stopping
        )
            Environment.Exit(ExitCode.Failed);
        await stopping;
        await ended;
    }

    private async Task<End> ExecuteCommandsAsync(TextReader commands, CancellationToken cancellation)
    {
        try
        {
            while (await commands.NextLineAsync(cancellation) is { } line)
            {
                if (line == Stop)
                    return End.Stop;
                if (line == StopImmediately)
                    return End.StopImmediately;
                await ExecuteCommandAsync(line.Split(' ', StringSplitOptions.RemoveEmptyEntries));
            }

            return End.Orphan;
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            return End.Stop;
        }
    }

    private async Task ExecuteCommandAsync(string[] words)
    {
        try
        {
            WriteLine(
                ResponsePrefix
                    + (
                        words switch
                        {
                            [ClientsServed] => await ClientsServedAsync(),
                            [Missing] => await _node.MissingAsync(),
                            ["checksums"] => _node.Checksums(),
                            ["transfer", var region, var store] => await _node.TransferLeaderAsync(
                                Number(region),
                                Number(store)
                            ),
                            _ => throw new CommandException(
                                ExitCode.BadUsage,
                                $"no such command: {string.Join(' ', words)}"
                            ),
                        }
                    )
            );
        }
        catch (Exception e)
        {
            WriteLine(Refusal + ExitCodeMapper.Describe(e).Message.ReplaceLineEndings(" "));
        }
    }

    private async Task<string> ClientsServedAsync()
    {
        await _node.ClientsServedAsync();
        return "served";
    }

    private static ulong Number(string text) =>
        ulong.TryParse(text, System.Globalization.CultureInfo.InvariantCulture, out var number)
            ? number
            : throw new CommandException(ExitCode.BadUsage, $"\"{text}\" is not an id");

    private void WriteLine(string line)
    {
        _output.Line(line);
        _output.Flush();
    }
}
