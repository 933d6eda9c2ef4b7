using System.CommandLine;
using System.Globalization;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Playground;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands.Servers;

/// <summary>
/// The command <c>tkv playground</c>, which runs a whole cluster on this machine, and the hidden command that runs a
/// single store in its own process.
/// </summary>
internal static class PlaygroundCommand
{
    private const int MaxStores = 9;
    private const int DefaultStores = 3;

    /// <summary>
    /// The demo has one store more than a region has replicas, so that replicas move, and a store can be removed.
    /// </summary>
    private const int DemoStores = 4;

    public static Command Create()
    {
        var demo = Demo();
        var stores = new Option<int?>("--stores")
        {
            Description =
                "Number of stores, each with its own data directory; a region has replicas on three of them "
                + $"(default: {DefaultStores}, with --demo {DemoStores})",
            HelpName = "N",
        };
        stores.Validators.Add(result =>
        {
            if (result.Given<int>() is < 1 or > MaxStores)
                result.AddError($"--stores must be from 1 to {MaxStores}");
        });
        var pds = new Option<int?>("--pds")
        {
            Description =
                "Number of stores whose nodes can run PD, counted from the first; fixed at the first start (default: "
                + "all, at most 3)",
            HelpName = "N",
        };
        pds.Validators.Add(result =>
        {
            var given = result.Given<int>();
            var byDefault = result.GetValue(demo) ? DemoStores : DefaultStores;
            var most = result.GetResult(stores) is { Tokens.Count: > 0 } named ? named.Given<int>() : byDefault;
            if (given < 1 || given > most)
                result.AddError("--pds must be from 1 to the number of stores");
        });
        var data = new Option<DirectoryInfo?>("--data")
        {
            Description = "Data directory (default: ./data, with --demo a temporary one)",
            HelpName = "DIR",
        };
        var ephemeral = new Option<bool>("--ephemeral")
        {
            Description = "Keep the data in a temporary directory, which is removed at the end",
        };
        var api = new Option<string?>("--api")
        {
            Description = "API mode, fixed at the first start (default: v2)",
            HelpName = "v2|v1|v1ttl",
        };
        api.AcceptOnlyFromAmong("v2", "v1", "v1ttl");
        var portOffset = PortOffset();
        var processes = new Option<bool>("--processes")
        {
            Description =
                "Run each store in its own process, which can be killed, "
                + "paused (SIGSTOP) and resumed (SIGCONT); the processes end with the playground",
        };
        var tidb = new Option<FileInfo>("--tidb")
        {
            Description = "Also run this program, TiDB 8.5's tidb-server, which serves MySQL's protocol on port 4000",
            HelpName = "PATH",
        };
        tidb.Validators.Add(result =>
        {
            if (result.Tokens is [{ Value: var path }] && !File.Exists(path))
                result.AddError($"--tidb needs the path of the program tidb-server, and there is no file {path}");
        });
        var tls = new Option<bool>("--tls")
        {
            Description = "Use TLS on all ports, with new certificates in the data directory",
        };
        var noGrpc = NoGrpc();
        var config = ConfigFile();
        var set = ServerCommand.Setting();
        var command = new Command(
            "playground",
            "Run a whole cluster on this machine until Ctrl-C\n\nExample: tkv playground --demo"
        )
        {
            demo,
            tidb,
            stores,
            pds,
            data,
            ephemeral,
            api,
            portOffset,
            tls,
            noGrpc,
            processes,
            config,
            set,
        };
        var sites = new SiteFlags();
        sites.AddTo(command);
        command.Validators.Add(result =>
        {
            if (result.GetResult(data) != null && result.GetValue(ephemeral))
                result.AddError("--data and --ephemeral cannot be used together");
            if (
                result.GetValue(demo)
                && (result.GetValue(noGrpc) || result.GetResult(api)?.Tokens is [{ Value: not "v2" }])
            )
                result.AddError("--demo cannot be used with --no-grpc, or with an --api other than v2");
            if (
                result.GetResult(tidb) != null
                && (result.GetValue(noGrpc) || result.GetResult(api)?.Tokens is [{ Value: "v1ttl" }])
            )
                result.AddError("--tidb cannot be used with --no-grpc or --api v1ttl");
        });
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var isDemo = parsed.GetValue(demo);
                var directory = parsed.GetValue(data)?.FullName
                    ?? (isDemo || parsed.GetValue(ephemeral) ? null : Path.GetFullPath("data"));
                var layout = sites.Read(parsed);
                if (
                    layout is not null
                    && ((parsed.GetValue(stores) ?? parsed.GetValue(pds)) is not null || parsed.GetValue(noGrpc))
                )
                    throw new CommandException(
                        ExitCode.BadUsage,
                        "--sites cannot be used with --stores, --pds or --no-grpc"
                    );
                if (directory is not null)
                    KeepSites(directory, layout);
                var count = layout?.Stores ?? parsed.GetValue(stores) ?? (isDemo ? DemoStores : DefaultStores);
                var options = new PlaygroundOptions
                {
                    Stores = count,
                    Pds = PdsOf(directory, count, layout?.Pds ?? parsed.GetValue(pds)),
                    Sites = layout,
                    DataDirectory = directory,
                    // The demo has raw and transactional keys, so the stores must refuse a directory of another mode.
                    ApiMode = isDemo ? "v2" : parsed.GetValue(api),
                    IsDemo = isDemo,
                    CreatesCertificates = parsed.GetValue(tls),
                    TidbProgram = parsed.GetValue(tidb)?.FullName,
                    PortOffset = parsed.GetValue(portOffset),
                    HasGrpc = !parsed.GetValue(noGrpc),
                    Processes = parsed.GetValue(processes),
                    ConfigFile = parsed.GetValue(config)?.FullName,
                    Settings = parsed.GetValue(set) ?? [],
                };
                if (
                    layout is not null
                    && (options.CreatesCertificates || PlaygroundAddress.GrpcOf(1, options).Tls is not null)
                )
                    throw new CommandException(
                        ExitCode.BadUsage,
                        "--sites cannot be used with TLS, which hides the sender's site"
                    );
                var output = CommonOptions.TextOutput(parsed);
                await using var cluster = new PlaygroundCluster(options, output);
                await cluster.RunAsync(Console.In, cancellation);
                return ExitCode.Done;
            }
        );
        return command;
    }

    /// <summary>
    /// Records the sites of a new cluster, and refuses other ones later: its nodes would change their sites and ports.
    /// </summary>
    private static void KeepSites(string directory, SiteLayout? sites)
    {
        var file = Path.Combine(directory, "sites");
        var known = File.Exists(file) ? File.ReadAllText(file) : null;
        if (known == sites?.Text)
            return;
        if (sites is null || Directory.Exists(PlaygroundNode.DirectoryOf(directory, 1)))
        {
            throw new CommandException(
                ExitCode.Failed,
                $"the cluster in {directory} was created "
                    + $"{(known is null ? "without --sites" : $"with --sites {known}")}: "
                    + "start it that way, or use an empty directory"
            );
        }

        Directory.CreateDirectory(directory);
        File.WriteAllText(file, sites.Text);
    }

    private static int PdsOf(string? directory, int stores, int? given)
    {
        var known = directory is null ? 0 : PlaygroundNode.CountPds(directory, stores);
        return given is { } wanted && known > 0 && wanted != known
            ? throw new CommandException(
                ExitCode.Failed,
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"the cluster in {directory} was created with {known} PD nodes, not {wanted}: "
                        + $"start it without --pds, or use an empty directory"
                )
            )
            : given ?? (known > 0 ? known : PlaygroundOptions.PdsOf(stores));
    }

    /// <summary>The hidden command that <see cref="NodeProcess"/> starts.</summary>
    public static Command CreateNode()
    {
        var pds = new Option<int>("--pds") { Required = true };
        var number = new Option<int>("--number") { Required = true };
        var stores = new Option<int>("--stores") { Required = true };
        var data = new Option<string>("--data") { Required = true };
        var api = new Option<string?>("--api");
        var portOffset = PortOffset();
        var publicPorts = new Option<int[]>("--public-port");
        var management = new Option<bool>("--management");
        var demo = Demo();
        var noGrpc = NoGrpc();
        var config = ConfigFile();
        var set = ServerCommand.Setting();
        const string Description = "Run one store of 'tkv playground --processes' (internal)";
        var command = new Command("playground-node", Description)
        {
            number,
            stores,
            pds,
            data,
            api,
            portOffset,
            publicPorts,
            management,
            demo,
            noGrpc,
            config,
            set,
        };
        var sites = new SiteFlags();
        sites.AddTo(command);
        command.Hidden = true;
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var root = parsed.GetRequiredValue(data);
                var options = new PlaygroundOptions
                {
                    Stores = parsed.GetRequiredValue(stores),
                    Pds = parsed.GetRequiredValue(pds),
                    DataDirectory = root,
                    Sites = sites.Read(parsed),
                    ApiMode = parsed.GetValue(api),
                    PortOffset = parsed.GetValue(portOffset),
                    HasGrpc = !parsed.GetValue(noGrpc),
                    PublicPorts = parsed.GetValue(publicPorts) ?? [],
                    HasManagement = parsed.GetValue(management),
                    IsDemo = parsed.GetValue(demo),
                    ConfigFile = parsed.GetValue(config)?.FullName,
                    Settings = parsed.GetValue(set) ?? [],
                };
                var output = CommonOptions.TextOutput(parsed);
                await new NodeProcessMain(parsed.GetRequiredValue(number), root, options, output).RunAsync(
                    Console.In,
                    cancellation
                );
                return ExitCode.Done;
            }
        );
        return command;
    }

    private static Option<FileInfo> ConfigFile()
    {
        var option = new Option<FileInfo>("--config")
        {
            Description = "Settings for every store (HOCON), which override the defaults",
            HelpName = "FILE",
        };
        option.AcceptExistingOnly();
        return option;
    }

    private static Option<bool> Demo() =>
        new("--demo")
        {
            Description = "Run a small moving load on small regions, to watch them split, spread and fail over",
        };

    private static Option<bool> NoGrpc() =>
        new("--no-grpc")
        {
            Description = "Do not open the client ports (PD from 2379, stores from 20160, status of stores from 20180)",
        };

    public static Option<int> PortOffset(string ports = "every port")
    {
        var option = new Option<int>("--port-offset")
        {
            Description = $"Number to add to {ports} (default: 0)",
            HelpName = "N",
        };
        option.Validators.Add(result =>
        {
            if (result.Given<int>() is < 0 or > 60_000)
                result.AddError("--port-offset must be from 0 to 60000");
        });
        return option;
    }
}
