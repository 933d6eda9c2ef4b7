using TiKvActors.Protocol;
using TiKvActors.WebConsole.Cluster;
using TiKvActors.WebConsole.Web;
using Change = TiKvActors.Protocol.ClusterChangeRequest.Types.Change;

namespace TiKvActors.WebConsole.Actions;

/// <summary>Whose Akka cluster an action changes.</summary>
internal enum ClusterOwner
{
    Database,
    Application,
}

/// <summary>
/// The actions on members of an Akka cluster. Each takes the parameters <c>node</c> and <c>cluster</c>, which defaults
/// to the database's. They work without PD, and those of the application's cluster without the database.
/// </summary>
internal static class MemberActions
{
    public static Task<ConsoleAction> LeaveAsync(ConsoleRequest consoleRequest) =>
        PrepareAsync(consoleRequest, isLeave: true);

    public static Task<ConsoleAction> DownAsync(ConsoleRequest consoleRequest) =>
        PrepareAsync(consoleRequest, isLeave: false);

    /// <summary>Returns the reasons of <c>safe-to-stop</c> against stopping a node now, as sentences.</summary>
    public static async Task<IReadOnlyList<string>> CheckSafeToStopAsync(ConsoleRequest consoleRequest, string node)
    {
        // A node that does not answer can't be asked, and the cluster already does without it.
        if (!consoleRequest.Report.Nodes.Any(report => report.Address == node && report.Responds))
            return [];
        var reasons = await consoleRequest.Admin.Nodes.CheckSafeToStopAsync(node, consoleRequest.Cancellation);
        return [.. reasons.Select(reason => Format.Sentence($"{node} is not safe to stop now: {reason}"))];
    }

    /// <summary>Returns a warning if the user would lose the console with a node.</summary>
    public static IReadOnlyList<string> CheckConsole(ConsoleRequest consoleRequest, string node) =>
        consoleRequest.Options.HasNode && node == consoleRequest.Report.Cluster.Self.Address
            ? ["This node serves the console that you are using. Once it has left, open the console of another node."]
            : [];

    private static async Task<ConsoleAction> PrepareAsync(ConsoleRequest consoleRequest, bool isLeave)
    {
        var node = consoleRequest.Query.Text("node") ?? throw Query.Missing("node");
        var owner = consoleRequest.Query.Choice<ClusterOwner>("cluster") ?? ClusterOwner.Database;
        // The members of a shared actor system are nodes, so the database's checks apply to them.
        var plan =
            owner == ClusterOwner.Application && !consoleRequest.Application.IsNode
                ? PlanInApplication(consoleRequest.Application, node, isLeave)
                : await PlanInDatabaseAsync(consoleRequest, node, isLeave);
        return new ConsoleAction(
            isLeave ? $"Make {node} leave {plan.Cluster}" : $"Mark {node} as down in {plan.Cluster}",
            plan.Effects,
            async () =>
            {
                await plan.ChangeAsync();
                return isLeave ? "The member has begun to leave." : "The member is marked as down.";
            }
        )
        {
            IsDestructive = true,
            Warnings = plan.Warnings,
        };
    }

    private static async Task<Plan> PlanInDatabaseAsync(ConsoleRequest consoleRequest, string node, bool isLeave)
    {
        const string Cluster = "the database's cluster";
        await consoleRequest.ReadReportAsync();
        Find(consoleRequest.Report.Cluster, node, Cluster);
        var nodes = consoleRequest.Admin.Nodes;
        return new Plan(
            Cluster,
            isLeave
                ?
                [
                    "The node transfers its leaders to other nodes, leaves the cluster, and stops. Its data stays.",
                    "The console can't start it again.",
                ]
                :
                [
                    "The cluster removes the member immediately, without transferring its leaders. "
                        + "This is for a node that does not respond.",
                    "If the node is still running, it restarts its actor system and joins again. "
                        + "A node that shares its application's actor system stops instead.",
                ],
            [.. await CheckSafeToStopAsync(consoleRequest, node), .. CheckConsole(consoleRequest, node)],
            () => isLeave ? nodes.LeaveAsync(node) : nodes.DownAsync(node)
        );
    }

    private static Plan PlanInApplication(IApplicationSystem application, string node, bool isLeave)
    {
        const string Cluster = "the application's cluster";
        var state = application.ListMembers() ?? throw HttpErrorException.NotFound("The actor system has no cluster.");
        var member = Find(state, node, Cluster);
        List<string> warnings = [];
        if (isLeave)
            warnings.AddRange(
                from other in state.Members
                where other is { Unreachable: true, Status: not ("Down" or "Exiting") }
                select $"No member can finish leaving until {other.Address} responds again or is marked as down."
            );
        else if (!member.Unreachable)
            warnings.Add($"{node} is reachable. Unless it has just died, make it leave instead.");
        if (node == state.Self.Address)
            warnings.Add("This instance serves the console that you are using. Afterwards, open that of another one.");
        return new Plan(
            Cluster,
            [
                isLeave
                    ? "The member hands its singletons and shards over to other members, and leaves the cluster."
                    : "The cluster removes the member, and starts its singletons and shards elsewhere. This is for a "
                        + "member that has died: if it is only cut off, they run twice until it stops.",
                "By default, Akka.Hosting stops an instance that is removed, and with it any node that it embeds. "
                    + "The console can't start it again.",
            ],
            warnings,
            () =>
            {
                var error = application.ChangeMember(
                    new ClusterChangeRequest { Change = isLeave ? Change.Leave : Change.Down, Address = node }
                );
                return error.Length == 0 ? Task.CompletedTask : throw HttpErrorException.NotFound(error);
            }
        );
    }

    private static ClusterMember Find(ClusterStateResponse state, string node, string cluster) =>
        state.Members.LastOrDefault(member => member.Address == node)
        ?? throw HttpErrorException.NotFound($"There is no member {node} in {cluster}.");

    /// <summary>The part of an action that depends on its cluster.</summary>
    /// <param name="Cluster">The cluster's name in a sentence.</param>
    private sealed record Plan(
        string Cluster,
        IReadOnlyList<string> Effects,
        IReadOnlyList<string> Warnings,
        Func<Task> ChangeAsync
    );
}
