using System.CommandLine;
using System.Net.Sockets;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Nodes;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Host.Commands.Recovery;

/// <summary>The command <c>tkv ctl unsafe reset-pd</c>, which works on the directory of a stopped node.</summary>
internal static class ResetPdCommand
{
    private const string Description = """
        Make a stopped node the only PD node, after most PD nodes were permanently lost

        Works on the node's data directory, without a cluster. Run it on one node only: a PD node if one is left, else any store.
        Ids and timestamps move ahead of all that were issued. The other PD members can never return.
        The command shows what it would do and asks first. It can be interrupted and repeated.

        Example: tkv ctl unsafe reset-pd --data /var/lib/tikv
        """;

    private const int MaxSkippedSeconds = 86_400;

    private static readonly TimeSpan _connectTimeout = TimeSpan.FromSeconds(2);

    public static Command Create(CommonOptions common)
    {
        // This option takes the place of the common one, which would start a node, and which the help shows already.
        var data = new Option<DirectoryInfo>("--data") { Required = true, Hidden = true };
        var join = new Option<string?>("--join", "--seed")
        {
            Description = "The former PD nodes; needed only if the directory does not name them",
            HelpName = "HOST:PORT[,...]",
        };
        var address = new Option<string?>("--address")
        {
            Description = "Address of the node's actor protocol (default: the one at which it ran last)",
            HelpName = "HOST:PORT",
        };
        var skip = new Option<int>("--skip-seconds")
        {
            Description =
                "How far timestamps move beyond this machine's clock; "
                + "raise it if the clocks of the lost nodes were ahead",
            HelpName = "SECONDS",
            DefaultValueFactory = _ => 3,
        };
        skip.Validators.Add(result =>
        {
            if (result.Given<int>() is < 1 or > MaxSkippedSeconds)
                result.AddError($"--skip-seconds must be from 1 to {MaxSkippedSeconds}");
        });
        var command = new Command("reset-pd", Description) { data, join, address, skip, Confirmation.Yes };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var directory = parsed.GetRequiredValue(data).FullName;
                var output = common.Output(parsed);
                if (!StoreEngines.Exist(directory))
                    throw new CommandException(
                        ExitCode.BadUsage,
                        $"--data {directory}: this is not the data directory of a node"
                    );
                using var engines = StoreEngines.Open(directory);
                var reset = Plan(engines, parsed.GetValue(join), parsed.GetValue(address));
                await RefuseIfMajorityRunsAsync(reset, cancellation);
                output.Message(Describe(reset));
                await Confirmation.RequireAsync(parsed, output, "The other PD members can never return.", cancellation);
                await reset.RunAsync(TimeProvider.System.GetUtcNow(), TimeSpan.FromSeconds(parsed.GetValue(skip)));
                Report(reset, output);
                output.Flush();
                return ExitCode.Done;
            }
        );
        return command;
    }

    private static PdReset Plan(StoreEngines engines, string? nodes, string? address)
    {
        var listed = nodes?.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries) ?? [];
        try
        {
            return new PdReset(engines, JoinConfig.Parse(listed, host: ""), address);
        }
        catch (ArgumentException e)
        {
            throw new CommandException(ExitCode.BadUsage, e.Message);
        }
    }

    private static async Task RefuseIfMajorityRunsAsync(PdReset reset, CancellationToken cancellation)
    {
        var listens = await Task.WhenAll(reset.Others.Select(m => ListensAsync(m.Address, cancellation)));
        var running = reset.Others.Where((_, i) => listens[i]).ToList();
        var self = reset.HasState ? 1 : 0;
        if (running.Count > 0 && 2 * (running.Count + self) > reset.Others.Count + self)
        {
            throw new CommandException(
                ExitCode.Failed,
                $"nothing was changed: nodes still run at {Text(running)}, "
                    + $"so PD has a majority{(reset.HasState ? " with this node" : "")}. "
                    + "Start this node, and replace lost members with 'tkv ctl member replace'. "
                    + "If those are new nodes, stop them first"
            );
        }
    }

    private static async Task<bool> ListensAsync(string address, CancellationToken cancellation)
    {
        var (host, port) = NetworkAddress.Split(address)!.Value;
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        timeout.CancelAfter(_connectTimeout);
        using var client = new TcpClient();
        try
        {
            await client.ConnectAsync(host.Trim('[', ']'), port, timeout.Token);
            return true;
        }
        catch (Exception e)
            when (e is SocketException || (e is OperationCanceledException && !cancellation.IsCancellationRequested))
        {
            return false;
        }
    }

    private static string Describe(PdReset reset) =>
        reset.HasState
            ? $"member {Text([reset.Member])} continues without "
                + $"{(reset.Others.Count == 0 ? "other members" : Text(reset.Others))}. "
                + "PD's last changes, such as new keyspaces or settings, may be lost"
            : $"this node has no copy of PD's state. It becomes member {Text([reset.Member])} in place of "
                + $"{Text(reset.Others)}. The names of keyspaces, placement rules, "
                + "settings and GC barriers are lost. If a PD node is left, run the command there";

    private static void Report(PdReset reset, Output output)
    {
        var member = Text([reset.Member]);
        if (output.Json)
        {
            output.JsonObject(json =>
            {
                json.WriteString("member", member);
                json.WriteBoolean("has_state", reset.HasState);
            });
        }
        else
        {
            output.Line($"member {member} is now the only member of PD");
        }

        output.Message(
            reset.HasState
                ? "1. Start this node as before, and all other nodes that are left"
                : "1. Start this node with --role pd,store, "
                    + $"and restart all other nodes that are left with {reset.Member.Address} in --join"
        );
        output.Message("2. If stores are lost, too: 'tkv ctl store list', then 'tkv ctl unsafe recover ID...'");
        output.Message("3. Start new nodes with empty directories; they become PD nodes");
    }

    private static string Text(IEnumerable<MetaMember> members) =>
        string.Join(", ", members.Select(m => $"{m.Id}@{m.Address}"));
}
