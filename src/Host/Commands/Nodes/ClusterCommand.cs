using System.CommandLine;
using System.Diagnostics;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Node.Management;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands.Nodes;

/// <summary>The command <c>tkv ctl cluster</c>, which shows and changes the members of the Akka cluster.</summary>
internal static class ClusterCommand
{
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(200);

    public static Command Create(CommonOptions common) =>
        new("cluster", "Show, stop and remove nodes, and control the cluster version\n\nExample: tkv ctl cluster show")
        {
            Show(common),
            Join(common),
            SafeToStop(common),
            Leave(common),
            Down(common),
            Remove(common),
            HoldVersion(common),
            ReleaseVersion(common),
        };

    private static Command Show(CommonOptions common)
    {
        var command = new Command(
            "show",
            "List the members and their versions, as seen by the first endpoint that responds"
                + "\n\nExample: tkv ctl cluster show --endpoint 127.0.0.1:2380"
        );
        return common.WithNodes(command, async (client, _, output, cancellation) =>
        {
            Print(await client.Nodes.ListAsync(cancellation), output);
            return ExitCode.Done;
        });
    }

    private static Command Join(CommonOptions common)
    {
        var command = new Command(
            "join",
            "Wait until the node at --endpoint has joined the cluster\n\n"
                + "Nodes join without this command, too.\n\n"
                + "Example: tkv ctl cluster join --endpoint 127.0.0.1:2381 --timeout 60"
        );
        return common.WithNodes(command, async (client, parsed, output, cancellation) =>
        {
            var watch = Stopwatch.StartNew();
            while (true)
            {
                var (state, reason) = await TryGetNodesAsync(client, cancellation);
                if (state?.Self.Status == "Up")
                {
                    Print(state, output);
                    return ExitCode.Done;
                }

                if (watch.Elapsed > common.Timeout(parsed))
                    throw new CommandException(
                        ExitCode.Failed,
                        $"{reason}: check that it runs, and its PD nodes, "
                            + "too (all of them for the cluster's first start, else a majority)"
                    );
                await Task.Delay(_pollInterval, cancellation);
            }
        });
    }

    /// <returns>
    /// The nodes, or the reason why the asked node is not Up. A node accepts no connections until it is ready.
    /// </returns>
    private static async Task<(ClusterStateResponse? State, string Reason)> TryGetNodesAsync(
        AdminApi client,
        CancellationToken cancellation
    )
    {
        try
        {
            var state = await client.Nodes.ListAsync(cancellation);
            return (state, $"{state.Self.Address} is {DescribeStatus(state)}");
        }
        catch (ConnectionFailedException e)
        {
            return (null, e.Message);
        }
    }

    private static Command SafeToStop(CommonOptions common)
    {
        var node = Node();
        var command = new Command(
            "safe-to-stop",
            "Check that all regions and PD keep a majority if a node stops now\n\n"
                + "The exit status is 1 if they don't, and 3 if the node is not a member, as after its stop or failure.\n\n"
                + "Example: tkv ctl cluster safe-to-stop 127.0.0.1:2553"
        )
        {
            node,
        };
        return common.WithNodes(command, async (client, parsed, output, cancellation) =>
        {
            var address = await FindAsync(client, parsed.GetRequiredValue(node), cancellation);
            var reasons = await client.Nodes.CheckSafeToStopAsync(address, cancellation);
            if (output.Json)
                output.JsonLine(json => ClusterJson.WriteSafeToStop(json, reasons));
            else
                output.Line(
                    $"{address} is "
                        + $"{(reasons.Count == 0 ? "safe to stop" : $"not safe to stop: {string.Join("; ", reasons)}")}"
                );
            return reasons.Count == 0 ? ExitCode.Done : ExitCode.Failed;
        });
    }

    private static Command Leave(CommonOptions common) =>
        Change(
            common,
            "leave",
            "Stop a node remotely\n\nIt transfers its leaders to other nodes, leaves the cluster and exits.",
            "is leaving the cluster: its process exits after other nodes have taken over its leaders",
            (client, node, cancellation) => client.Nodes.LeaveAsync(node, cancellation)
        );

    private static Command Down(CommonOptions common) =>
        Change(
            common,
            "down",
            "Mark a node that no longer responds as down\n\nIt keeps its data. If it is still running, it restarts and joins again.",
            "is marked as down",
            (client, node, cancellation) => client.Nodes.DownAsync(node, cancellation)
        );

    private static Command Remove(CommonOptions common)
    {
        var node = Node();
        var force = StoreCommand.Force();
        var command = new Command(
            "remove",
            "Remove a node permanently, dead or alive, with its store and its PD membership\n\n"
                + "Its data moves to other stores. If PD needs its member, another node takes that over first.\n"
                + "The command waits for that, but not for the data. It can be interrupted and repeated.\n"
                + "The exit status is 1 if the node stays a PD node, and 3 if there is no such node.\n\n"
                + "Example: tkv ctl cluster remove 10.0.0.3:2551"
        )
        {
            node,
            force,
        };
        return common.WithAdmin(command, async (admin, parsed, output, cancellation) =>
        {
            var stores = await admin.Stores.ListStatusAsync(cancellation);
            var members = await admin.Members.ListAsync(cancellation);
            var known = stores.Select(s => s.Store.Address).Concat(members.Select(m => m.Address));
            var address = await HostNameMatcher.RequireAsync(
                parsed.GetRequiredValue(node),
                known,
                "node",
                cancellation
            );
            var store = stores
                .Where(s => s.Store.Address == address && s.Condition != StoreCondition.Tombstone)
                .MinBy(s => s.Store.PhysicallyDestroyed);
            var member = members.LastOrDefault(m => m.Address == address && !m.Removed);
            if (store is not null)
                await StoreCommand.RemoveAsync(admin, store, parsed.GetValue(force), output, cancellation);
            else if (member is not null)
                await admin.Members.RetireAsync(member.Id, cancellation);
            var group = new PdMemberChanges(admin, output, common.Timeout(parsed), cancellation);
            await group.AwaitRemovalAsync(address);
            if (store is null)
                output.Message($"{address} is removed; stop its process if it still runs");
            else if (member is not null)
                output.Message($"{address} is no longer a PD node");
        });
    }

    private static Command Change(
        CommonOptions common,
        string name,
        string what,
        string done,
        Func<AdminApi, string, CancellationToken, Task> change
    )
    {
        var node = Node();
        var command = new Command(name, $"{what}\n\nExample: tkv ctl cluster {name} 127.0.0.1:2553") { node };
        return common.WithNodes(command, async (client, parsed, output, cancellation) =>
        {
            var address = await FindAsync(client, parsed.GetRequiredValue(node), cancellation);
            await change(client, address, cancellation);
            output.Message($"{address} {done}");
            return ExitCode.Done;
        });
    }

    private static Command HoldVersion(CommonOptions common) =>
        ChangeHold(
            common,
            "hold-version",
            "Keep new features off after an upgrade\n\nNodes can then go back to their former release.",
            isHeld: true
        );

    private static Command ReleaseVersion(CommonOptions common) =>
        ChangeHold(
            common,
            "release-version",
            "Let PD turn new features on once all nodes have them\n\nAfter that, no node can go back.",
            isHeld: false
        );

    private static Command ChangeHold(CommonOptions common, string name, string what, bool isHeld)
    {
        var command = new Command(name, $"{what}\n\nExample: tkv ctl cluster {name}");
        return common.WithClient(command, async (tikv, _, output, cancellation) =>
        {
            var status = await tikv.Admin.Nodes.HoldVersionAsync(isHeld, cancellation);
            if (output.Json)
                output.JsonLine(json => ClusterJson.Write(json, status));
            else
                output.Line(Describe(status));
        });
    }

    private static string Describe(ClusterVersionStatus status)
    {
        var late = status
            .Nodes.Where(n => n.HoldsBack)
            .Select(n => n.IsSilent ? $"{n.Address} (down, or just starting)" : n.Address);
        string next;
        if (status.Next == 0)
            next = "";
        else if (string.Join(", ", late) is { Length: > 0 } nodes)
            next = $"; version {status.Next} waits for {nodes}";
        else
            next = $"; all nodes support version {status.Next}";
        return $"cluster version {status.Version}{(status.IsHeld ? ", held" : "")}{next}";
    }

    private static Argument<string> Node() =>
        new("NODE") { Description = "Address of the node (HOST:PORT), as 'show' lists it" };

    /// <summary>Returns the address under which the cluster knows a node.</summary>
    public static async Task<string> FindAsync(AdminApi client, string given, CancellationToken cancellation)
    {
        var state = await client.Nodes.ListAsync(cancellation);
        if (state.Members.Count == 0)
            throw new CommandException(
                ExitCode.Failed,
                $"the node that responded, {state.Self.Address}, has yet to join the cluster; "
                    + "try again, or name another one with --endpoint"
            );
        return await HostNameMatcher.RequireAsync(given, state.Members.Select(m => m.Address), "member", cancellation);
    }

    private static void Print(ClusterStateResponse state, Output output)
    {
        if (output.Json)
        {
            output.JsonLine(json => ClusterJson.Write(json, state));
            return;
        }

        output.Table(
            ["NODE", "STATUS", "ROLES", "RELEASE", "RUNS"],
            state.Members.Select(m =>
                new[]
                {
                    m.Address,
                    m.Unreachable ? $"{m.Status}, unreachable" : m.Status,
                    string.Join(",", m.Roles),
                    state
                        .Versions?.Nodes.FirstOrDefault(n => n.Address == m.Address && !n.IsSilent)
                        ?.Release.Split('+')[0]
                        ?? "?",
                    m.Address == state.Pd ? "PD" : "",
                }
            )
        );
        if (state.Versions is { } versions)
            output.Line(Describe(versions));
        if (!state.Members.Any(m => m.Address == state.Self.Address))
            output.Message($"the node that responded, {state.Self.Address}, is {DescribeStatus(state)}");
    }

    private static string DescribeStatus(ClusterStateResponse state) =>
        state.Members.Any(m => m.Address == state.Self.Address) ? state.Self.Status : "not a member";
}
