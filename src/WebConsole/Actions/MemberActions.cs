using TiKvActors.WebConsole.Cluster;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Actions;

/// <summary>
/// The actions on members of the Akka cluster. Each takes the parameter <c>node</c>, and works without PD.
/// </summary>
internal static class MemberActions
{
    public static async Task<ConsoleAction> LeaveAsync(ConsoleRequest consoleRequest)
    {
        var node = Find(consoleRequest);
        return new ConsoleAction(
            $"Make {node} leave",
            [
                "The node transfers its leaders to other nodes, leaves the cluster, and stops. Its data stays.",
                "The console can't start it again.",
            ],
            async () =>
            {
                await consoleRequest.Admin.Nodes.LeaveAsync(node);
                return "The node has begun to leave.";
            }
        )
        {
            IsDestructive = true,
            Warnings = await WarningsAsync(consoleRequest, node),
        };
    }

    public static async Task<ConsoleAction> DownAsync(ConsoleRequest consoleRequest)
    {
        var node = Find(consoleRequest);
        return new ConsoleAction(
            $"Mark {node} as down",
            [
                "The cluster removes the member immediately, without transferring its leaders. "
                    + "This is for a node that does not respond.",
                "If the node is still running, it restarts its actor system and joins again.",
            ],
            async () =>
            {
                await consoleRequest.Admin.Nodes.DownAsync(node);
                return "The member is marked as down.";
            }
        )
        {
            IsDestructive = true,
            Warnings = await WarningsAsync(consoleRequest, node),
        };
    }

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

    private static string Find(ConsoleRequest consoleRequest)
    {
        var node = consoleRequest.Query.Text("node") ?? throw Query.Missing("node");
        return consoleRequest.Report.Cluster.Members.Any(member => member.Address == node)
            ? node
            : throw HttpErrorException.NotFound($"There is no member {node}.");
    }

    private static async Task<IReadOnlyList<string>> WarningsAsync(ConsoleRequest consoleRequest, string node) =>
        [.. await CheckSafeToStopAsync(consoleRequest, node), .. CheckConsole(consoleRequest, node)];
}
