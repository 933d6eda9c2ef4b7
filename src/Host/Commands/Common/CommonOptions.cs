using System.CommandLine;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Terminal;
using TiKvActors.Node.Grpc;

namespace TiKvActors.Host.Commands.Common;

/// <summary>The action of a command that succeeds unless it throws.</summary>
internal delegate Task ClientAction<in T>(T client, ParseResult parsed, Output output, CancellationToken cancellation);

/// <summary>The action of a command that returns its exit code.</summary>
internal delegate Task<int> ExitCodeAction<in T>(
    T client,
    ParseResult parsed,
    Output output,
    CancellationToken cancellation
);

/// <summary>The options of all commands that connect to a cluster.</summary>
internal sealed class CommonOptions
{
    /// <summary>
    /// PD's ports in a playground, or in a first cluster on this machine. If the first node is down, the next one is
    /// asked.
    /// </summary>
    private const string DefaultEndpoints = "127.0.0.1:2379,127.0.0.1:2380,127.0.0.1:2381";

    /// <summary>The name under which a private node knows its PD.</summary>
    private const string PrivateEndpoint = "127.0.0.1:2379";

    private const string EndpointVariable = "TKV_ENDPOINT";

    private readonly Option<string?> _endpoint = new("--endpoint")
    {
        Description = $"Addresses of PD (default: ${EndpointVariable} if it is set, else {DefaultEndpoints})",
        HelpName = "HOST:PORT[,...]",
        Recursive = true,
    };

    private readonly DataDirectoryOption _data;
    private readonly TlsOptions _tls = new();

    private readonly Option<string?> _keyspace = new("--keyspace")
    {
        Description = "Keyspace of the keys: its name or id, or .none for clients without one (default: DEFAULT)",
        HelpName = "NAME",
        Recursive = true,
    };

    private readonly Option<bool> _json = new("--json")
    {
        Description = "Print the result as one JSON document, or as one per line for lists",
        Recursive = true,
    };

    private readonly Option<double> _timeout = new("--timeout")
    {
        Description = "Timeout for one operation, in seconds",
        HelpName = "SECONDS",
        DefaultValueFactory = _ => 20,
        // The library's own parser ignores commas, so it would read 1,5 as 15.
        CustomParser = result =>
        {
            if (result.Given<double>() is { } given and > 0 and <= 86_400)
                return given;
            result.AddError("--timeout must be more than 0 and at most 86400 seconds");
            return default;
        },
        Recursive = true,
    };

    public CommonOptions() => _data = new DataDirectoryOption(_endpoint);

    /// <summary>The option <c>--keyspace</c>, for a command whose parent has only the other options.</summary>
    public Option Keyspace => _keyspace;

    /// <summary>The option <c>--api</c>, for the commands that depend on TiKV's mode.</summary>
    public Option<string?> Api { get; } =
        new Option<string?>("--api")
        {
            Description =
                "API mode of a cluster of TiKV itself, which doesn't report it; it must match the stores' settings",
            HelpName = "v2|v1|v1ttl",
            Recursive = true,
        }.AcceptOnlyFromAmong("v2", "v1", "v1ttl");

    public void AddTo(Command command)
    {
        command.Add(_endpoint);
        command.Add(_data);
        command.Add(_json);
        command.Add(_timeout);
        _tls.AddTo(command);
    }

    /// <summary>Adds the options, and <c>--keyspace</c>, to a command that reads or writes keys.</summary>
    public void AddWithKeyspaceTo(Command command)
    {
        command.Add(_keyspace);
        AddTo(command);
    }

    public Output Output(ParseResult parsed) =>
        new(parsed.InvocationConfiguration.Output, parsed.InvocationConfiguration.Error, parsed.GetValue(_json));

    public static Output TextOutput(ParseResult parsed) =>
        new(parsed.InvocationConfiguration.Output, parsed.InvocationConfiguration.Error, json: false);

    public string Endpoints(ParseResult parsed)
    {
        if (parsed.GetValue(_endpoint) is { } given)
            return given;
        if (parsed.GetValue(_data) is not null)
            return PrivateEndpoint;
        return Utf8InputValidator.Variable(EndpointVariable) ?? DefaultEndpoints;
    }

    /// <summary>Runs a command with a client that is closed when the command ends.</summary>
    public async Task<int> RunAsync(
        ParseResult parsed,
        CancellationToken cancellation,
        Func<TikvClient, Output, Task<int>> run
    )
    {
        await using var tikv = await ConnectAsync(parsed, cancellation);
        var output = Output(parsed);
        var exitCode = await run(tikv, output);
        output.Flush();
        return exitCode;
    }

    /// <summary>Gives a command an action that runs with a connected client, and returns the command.</summary>
    public Command WithExitCode(Command command, ExitCodeAction<TikvClient> run)
    {
        command.SetAction(
            (parsed, cancellation) =>
                RunAsync(parsed, cancellation, (tikv, output) => run(tikv, parsed, output, cancellation))
        );
        return command;
    }

    public Command WithClient(Command command, ClientAction<TikvClient> run) =>
        WithExitCode(command, async (tikv, parsed, output, cancellation) =>
        {
            await run(tikv, parsed, output, cancellation);
            return ExitCode.Done;
        });

    public Command WithAdmin(Command command, ClientAction<AdminApi> run) =>
        WithClient(command, (tikv, parsed, output, cancellation) => run(tikv.Admin, parsed, output, cancellation));

    public Command WithRaw(Command command, ExitCodeAction<IRawClient> run) =>
        WithExitCode(command, (tikv, parsed, output, cancellation) => run(tikv.Raw, parsed, output, cancellation));

    /// <summary>Gives a command an action that works without PD, and returns the command.</summary>
    public Command WithNodes(Command command, ExitCodeAction<AdminApi> run)
    {
        command.SetAction(
            async (parsed, cancellation) =>
            {
                await using var tikv = ForNodes(parsed);
                var output = Output(parsed);
                var exitCode = await run(tikv.Admin, parsed, output, cancellation);
                output.Flush();
                return exitCode;
            }
        );
        return command;
    }

    public Task<TikvClient> ConnectAsync(ParseResult parsed, CancellationToken cancellation) =>
        TikvClient.ConnectAsync(Endpoints(parsed), Options(parsed), cancellation);

    /// <summary>Creates a client for commands that work without PD.</summary>
    public TikvClient ForNodes(ParseResult parsed) => new TikvClient(Endpoints(parsed), Options(parsed));

    /// <summary>Creates a client for a command that looks at several keyspaces.</summary>
    public TikvClient ForKeyspace(ParseResult parsed, string? keyspace) =>
        new(Endpoints(parsed), Options(parsed) with { Keyspace = keyspace });

    public TimeSpan Timeout(ParseResult parsed) => TimeSpan.FromSeconds(parsed.GetValue(_timeout));

    private TikvClientOptions Options(ParseResult parsed)
    {
        var directory = parsed.GetValue(_data);
        var socket = directory is null ? null : DataDirectoryOption.FindSocket(directory);
        return new()
        {
            Keyspace = parsed.GetValue(_keyspace),
            ApiVersion = parsed.GetValue(Api) is { } mode ? Enum.Parse<TikvApiVersion>(mode, ignoreCase: true) : null,
            CallTimeout = Timeout(parsed),
            ConnectTimeout = Timeout(parsed),
            Tls = socket is null ? _tls.Read(parsed) : null,
            // The socket gets a new name when the application restarts.
            FindSocket = directory is null ? null : () => PrivateSocket.Find(directory) ?? socket,
        };
    }
}
