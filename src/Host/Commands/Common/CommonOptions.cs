using System.CommandLine;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands.Common;

/// <summary>The options of all commands that connect to a cluster.</summary>
internal sealed class CommonOptions
{
    /// <summary>
    /// PD's ports in a playground, or in a first cluster on this machine. If the first node is down, the next one is
    /// asked.
    /// </summary>
    private const string DefaultEndpoints = "127.0.0.1:2379,127.0.0.1:2380,127.0.0.1:2381";

    private const string EndpointVariable = "TKV_ENDPOINT";

    private readonly Option<string?> _endpoint = new("--endpoint")
    {
        Description = $"Addresses of PD (default: ${EndpointVariable} if it is set, else {DefaultEndpoints})",
        HelpName = "HOST:PORT[,...]",
        Recursive = true,
    };

    private readonly TlsOptions _tls = new();

    private readonly Option<string?> _keyspace = new("--keyspace")
    {
        Description = "Keyspace of the keys: its name or id (default: DEFAULT)",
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

    /// <summary>The option <c>--keyspace</c>, for a command whose parent has only the other options.</summary>
    public Option Keyspace => _keyspace;

    public void AddTo(Command command)
    {
        command.Add(_endpoint);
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

    public string Endpoints(ParseResult parsed)
    {
        if (parsed.GetValue(_endpoint) is { } given)
            return given;
        return Utf8InputValidator.Variable(EndpointVariable) ?? DefaultEndpoints;
    }

    /// <summary>Runs a command that needs only raw keys.</summary>
    public Task<int> WithClient(
        ParseResult parsed,
        CancellationToken cancellation,
        Func<IRawClient, Output, Task<int>> run
    ) => WithTikv(parsed, cancellation, (tikv, output) => run(tikv.Raw, output));

    /// <summary>Runs a command with a client that is closed when the command ends.</summary>
    public async Task<int> WithTikv(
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

    /// <summary>Runs a command that administers the cluster and succeeds unless it throws.</summary>
    public Task<int> WithAdmin(ParseResult parsed, CancellationToken cancellation, Func<AdminApi, Output, Task> run) =>
        WithTikv(parsed, cancellation, async (tikv, output) =>
        {
            await run(tikv.Admin, output);
            return ExitCode.Done;
        });

    public Task<TikvClient> ConnectAsync(ParseResult parsed, CancellationToken cancellation) =>
        TikvClient.ConnectAsync(Endpoints(parsed), Options(parsed), cancellation);

    /// <summary>Creates a client for commands that work without PD.</summary>
    public TikvClient ForNodes(ParseResult parsed) => new TikvClient(Endpoints(parsed), Options(parsed));

    public TimeSpan Timeout(ParseResult parsed) => TimeSpan.FromSeconds(parsed.GetValue(_timeout));

    private TikvClientOptions Options(ParseResult parsed) =>
        new()
        {
            Keyspace = parsed.GetValue(_keyspace),
            CallTimeout = Timeout(parsed),
            ConnectTimeout = Timeout(parsed),
            Tls = _tls.Read(parsed),
        };
}
