using TiKvActors.WebConsole.Cluster;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Actions;

/// <summary>
/// The actions on members of the Akka cluster. Each takes the parameter <c>node</c>, and works without PD.
/// </summary>
internal static class MemberChanges
{
    public static async Task<Change> LeaveAsync(Visit visit)
    {
        var node = Find(visit);
        return new Change(
            $"Make {node} leave",
            [
                "The node hands its leaders to other nodes, leaves the cluster, and stops. Its data stays.",
                "The console can't start it again.",
            ],
            async () =>
            {
                await visit.Admin.Nodes.LeaveAsync(node);
                return "The node has begun to leave.";
            }
        )
        {
            IsDestructive = true,
            Warnings = await WarningsAsync(visit, node),
        };
    }

    public static async Task<Change> DownAsync(Visit visit)
    {
        var node = Find(visit);
        return new Change(
            $"Mark {node} as down",
            [
                "The cluster removes the member at once, without a handover. This is for a node that does not answer.",
                "If the node is still running, it restarts its actor system and joins again.",
            ],
            async () =>
            {
                await visit.Admin.Nodes.DownAsync(node);
                return "The member is marked as down.";
            }
        )
        {
            IsDestructive = true,
            Warnings = await WarningsAsync(visit, node),
        };
    }

    private static string Find(Visit visit)
    {
        var node = visit.Query.Text("node") ?? throw Query.Missing("node");
        return visit.Report.Cluster.Members.Any(member => member.Address == node)
            ? node
            : throw RefusalException.NotFound($"There is no member {node}.");
    }

    private static async Task<IReadOnlyList<string>> WarningsAsync(Visit visit, string node)
    {
        // A node that does not answer can't be asked, and the cluster already does without it.
        if (!visit.Report.Nodes.Any(report => report.Address == node && report.Answers))
            return [];
        var reasons = await visit.Admin.Nodes.WhyUnsafeToStopAsync(node, visit.Cancellation);
        string[] own =
            node == visit.Report.Cluster.Self.Address ? ["This node serves the console that you are using."] : [];
        return [.. reasons.Select(Format.Sentence), .. own];
    }
}
