using System.CommandLine;
using System.Globalization;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Server;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands.Servers;

/// <summary>The command <c>tkv server</c>, which runs one node of a real cluster.</summary>
internal static class ServerCommand
{
    private const string Description = """
        Run one node of a cluster, until Ctrl-C or SIGTERM

        Environment variables can replace options: TKV_CONFIG, TKV_ROLE, TKV_DATA, TKV_API, TKV_HOST, TKV_ADVERTISE_HOST, TKV_PORT,
        TKV_JOIN (or TKV_SEED), TKV_SITE, TKV_PROBES, TKV_STOP_WAIT.
        Options override these variables, which override --set and the --config files.

        Example: three nodes on this machine, each in a terminal of its own
          tkv server --data data/1 --join 127.0.0.1:2551,127.0.0.1:2552,127.0.0.1:2553
          tkv server --data data/2 --join 127.0.0.1:2551,127.0.0.1:2552,127.0.0.1:2553 --port-offset 1
          tkv server --data data/3 --join 127.0.0.1:2551,127.0.0.1:2552,127.0.0.1:2553 --port-offset 2
        """;

    private static readonly Option<string?> _stopWait = new("--stop-wait")
    {
        Description =
            "After Ctrl-C or SIGTERM, keep serving for up to this time, such as 2m, "
            + "until the node is safe to stop (default: stop immediately)",
        HelpName = "TIME",
    };

    public static Command Create()
    {
        var config = new Option<FileInfo[]>("--config")
        {
            Description = "Configuration files (HOCON); earlier files override later ones",
            HelpName = "FILE",
            AllowMultipleArgumentsPerToken = true,
        };
        config.AcceptExistingOnly();
        var role = new Option<string?>("--role")
        {
            Description =
                "Roles of the node: pd, store or both; with both, it is a PD node only if the cluster needs one "
                + "(default: pd,store)",
            HelpName = "pd,store",
        };
        var site = new Option<string?>("--site")
        {
            Description =
                "Data centre or zone of the node, in a cluster over several sites; "
                + "it becomes the label zone (default: none)",
            HelpName = "NAME",
        };
        var data = new Option<DirectoryInfo?>("--data")
        {
            Description = "Data directory (default: ./data)",
            HelpName = "DIR",
        };
        var api = new Option<string?>("--api")
        {
            Description = "API mode, fixed at the cluster's first start (default: v2)",
            HelpName = "v2|v1|v1ttl",
        };
        api.AcceptOnlyFromAmong("v2", "v1", "v1ttl");
        var host = new Option<string?>("--host")
        {
            Description =
                "Name, IPv4 or IPv6 address on which this node listens, and by which other nodes reach it; "
                + "the node waits until a name resolves (default: 127.0.0.1)",
            HelpName = "HOST",
        };
        var advertiseHost = new Option<string?>("--advertise-host")
        {
            Description =
                "Name or address by which clients reach this node (default: "
                + "--host); for mapped ports, see tikv.grpc.advertised-port",
            HelpName = "HOST",
        };
        var port = new Option<int?>("--port")
        {
            Description = "Port of the actor protocol (default: 2551)",
            HelpName = "PORT",
        };
        port.Validators.Add(result =>
        {
            if (result.Given<int>() is < 1 or > 65_535)
                result.AddError("--port must be from 1 to 65535");
        });
        var portOffset = PlaygroundCommand.PortOffset("every port of this node");
        var join = new Option<string[]>("--join", "--seed")
        {
            Description =
                "Nodes through which this one finds its cluster; give every node the same list. If all of them are "
                + "new, they bootstrap the cluster as its PD nodes (default: none, a cluster of one node)",
            HelpName = "HOST:PORT[,...]",
        };
        var set = Setting();
        var noGrpc = new Option<bool>("--no-grpc")
        {
            Description =
                "Do not open the client ports (PD 2379, store 20160, status of the store 20180; settings: "
                + "tikv.grpc)",
        };
        var allowPlaintext = new Option<bool>("--allow-plaintext")
        {
            Description =
                "Let other machines connect without TLS; anyone who reaches a port can then read and change everything "
                + "(default: refuse to start)",
        };
        var logFormat = new Option<string?>("--log-format")
        {
            Description = "Format of the log on standard output; json prints one object per line (default: text)",
            HelpName = "text|json",
        };
        logFormat.AcceptOnlyFromAmong("text", "json");
        var probes = new Option<string?>("--probes")
        {
            Description =
                "Additional port without TLS, for Kubernetes and load balancers; "
                + "it has only the statuses of /alive and /ready (default: none)",
            HelpName = "HOST:PORT",
        };
        var command = new Command("server", Description)
        {
            config,
            role,
            site,
            data,
            api,
            host,
            advertiseHost,
            port,
            portOffset,
            join,
            noGrpc,
            allowPlaintext,
            probes,
            _stopWait,
            logFormat,
            set,
        };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var options = new ServerOptions
                {
                    ConfigFiles = parsed.GetValue(config) is { Length: > 0 } files
                        ? [.. files.Select(f => f.FullName)]
                        : Split(Utf8InputValidator.Variable("TKV_CONFIG")),
                    Settings = parsed.GetValue(set) ?? [],
                    LogFormat = parsed.GetValue(logFormat),
                    Roles = parsed.GetValue(role) ?? Utf8InputValidator.Variable("TKV_ROLE"),
                    DataDirectory = parsed.GetValue(data)?.FullName ?? Utf8InputValidator.Variable("TKV_DATA"),
                    Site = parsed.GetValue(site) ?? Utf8InputValidator.Variable("TKV_SITE"),
                    ApiMode = parsed.GetValue(api) ?? Utf8InputValidator.Variable("TKV_API"),
                    Host = parsed.GetValue(host) ?? Utf8InputValidator.Variable("TKV_HOST"),
                    AdvertisedHost = parsed.GetValue(advertiseHost)
                        ?? Utf8InputValidator.Variable("TKV_ADVERTISE_HOST"),
                    Port = parsed.GetValue(port) ?? PortOf(Utf8InputValidator.Variable("TKV_PORT")),
                    PortOffset = parsed.GetValue(portOffset),
                    HasGrpc = !parsed.GetValue(noGrpc),
                    AllowsPlaintext = parsed.GetValue(allowPlaintext),
                    Probes = AddressOf(parsed.GetValue(probes) ?? Utf8InputValidator.Variable("TKV_PROBES")),
                    StopWait = StopWaitOf(parsed),
                    Join = parsed.GetValue(join) is { Length: > 0 } nodes
                        ? [.. nodes.SelectMany(Split)]
                        : Split(Utf8InputValidator.Variable("TKV_JOIN") ?? Utf8InputValidator.Variable("TKV_SEED")),
                };
                var output = CommonOptions.TextOutput(parsed);
                await new ServerRunner(options, output).RunAsync(cancellation);
                return ExitCode.Done;
            }
        );
        return command;
    }

    public static Option<string[]> Setting() =>
        new("--set")
        {
            Description = "Setting that overrides the --config files, such as tikv.gc.life-time=1h",
            HelpName = "KEY=VALUE",
        };

    /// <summary>
    /// Returns how long a command may wait after a signal before it begins to stop: zero for all but this one.
    /// </summary>
    /// <exception cref="CommandException">The time is malformed, or too long.</exception>
    public static TimeSpan StopWaitOf(ParseResult parsed)
    {
        if (
            !parsed.CommandResult.Command.Options.Contains(_stopWait)
            || (parsed.GetValue(_stopWait) ?? Utf8InputValidator.Variable("TKV_STOP_WAIT")) is not { } text
        )
            return TimeSpan.Zero;
        var wait = DurationOption.Parse(_stopWait.Name, text);
        return wait.TotalDays <= 1
            ? wait
            : throw new CommandException(ExitCode.BadUsage, $"{_stopWait.Name} {text}: must be at most 1d");
    }

    private static (string Host, int Port)? AddressOf(string? probes) =>
        probes is null
            ? null
            : NetworkAddress.Split(probes)
                ?? throw new CommandException(ExitCode.BadUsage, $"--probes {probes}: it must be host:port");

    private static string[] Split(string? list) =>
        list?.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries) ?? [];

    private static int? PortOf(string? text)
    {
        if (text is null)
            return null;
        if (int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var port))
            return port;
        throw new CommandException(ExitCode.BadUsage, $"TKV_PORT = {text}: not a port number");
    }
}
