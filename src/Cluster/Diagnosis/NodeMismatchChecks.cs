using System.Globalization;
using TiKvActors.Protocol;
using static TiKvActors.Cluster.Diagnosis.FindingText;

namespace TiKvActors.Cluster.Diagnosis;

/// <summary>Checks that the nodes that have answered agree in their clocks, versions and settings.</summary>
internal static class NodeMismatchChecks
{
    private const int MaxOffsetMillis = 1000;
    private const string FirstRelease = "1.0.0-rc.1";

    /// <summary>
    /// The settings on which leases and timestamps rely. A node assumes that the other nodes have the same values.
    /// </summary>
    private static readonly string[] _sharedSettings =
    [
        "tikv.internal.store.tick-interval",
        "tikv.raft.election-timeout-ticks",
    ];

    /// <summary>
    /// Compares each clock with the median, because the clock of the node that reports may be the wrong one.
    /// </summary>
    public static Finding? Clocks(IReadOnlyList<NodeReport> nodes)
    {
        if (nodes.Count == 0)
            return null;
        var middle = nodes.OrderBy(n => n.ClockOffsetMillis).ElementAt((nodes.Count - 1) / 2);
        var wrong = nodes
            .Where(n => Math.Abs(Offset(n)) - ((n.RoundTripMillis + middle.RoundTripMillis) / 2) > MaxOffsetMillis)
            .ToList();
        if (wrong.MaxBy(n => Math.Abs(Offset(n))) is not { } worst)
            return null;
        var seconds = string.Create(CultureInfo.InvariantCulture, $"{Math.Abs(Offset(worst)) / 1000.0:0.0} s");
        return Warning(
            CheckNames.Clocks,
            wrong.Count == 1
                ? $"the clock of {Nodes(wrong)} is {seconds} {(Offset(worst) > 0 ? "ahead of" : "behind")} that of "
                    + $"{middle.Address}"
                : $"the clocks of {Nodes(wrong)} differ from that of {middle.Address} by up to {seconds}",
            "synchronize the clocks, for example by NTP: timestamps and the expiry of values follow them"
        );

        long Offset(NodeReport node) => node.ClockOffsetMillis - middle.ClockOffsetMillis;
    }

    /// <summary>
    /// Reports timestamps that are ahead of the clocks. That is only a note, because they can never go back.
    /// </summary>
    public static Finding? Timestamps(long leadMillis) =>
        leadMillis <= MaxOffsetMillis
            ? null
            : Note(
                CheckNames.Clocks,
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"timestamps are {leadMillis / 1000.0:0} s ahead of wall-clock time, "
                        + $"after a clock that was ahead or a restore"
                ),
                "restores and flashbacks allow for that. "
                    + "In other programs, such as TiDB, name past moments by their timestamps"
            );

    /// <param name="status">Null if PD's view of the versions is not known.</param>
    public static Finding? Versions(IReadOnlyList<NodeReport> nodes, ClusterVersionStatus? status)
    {
        const string Guide = "docs/operating/upgrades.md";
        var problems = new List<string>();
        var isMixed = nodes.DistinctBy(n => n.Version).Count() > 1;
        if (isMixed)
            problems.Add($"the nodes run different versions: {Values(nodes.Select(n => (n.Address, n.Version)))}");
        if (status?.Nodes.Where(n => n.HoldsBack).ToList() is [_, ..] late)
        {
            var reasons = late.Select(n =>
                $"{n.Address} ({(n.IsSilent ? "down, or just starting" : $"runs {n.Release}")})"
            );
            var wait = $"cluster version {status.Next} waits for {List(reasons)}";
            // Each new cluster passes through this state. Another check warns of a node that is down.
            if (!isMixed && late.TrueForAll(n => n.IsSilent))
                return Note(CheckNames.Versions, wait, $"all nodes have to run this release ({Guide})");
            problems.Add(wait);
        }

        if (problems.Count > 0)
            return Warning(CheckNames.Versions, string.Join("; ", problems), $"finish the upgrade ({Guide})");
        return status is not { IsHeld: true, Next: > 0 }
            ? null
            : Note(
                CheckNames.Versions,
                $"the cluster version is held at {status.Version}, although the nodes support {status.Next}",
                "once no node has to go back to its former release, turn the new features on: "
                    + "tkv ctl cluster release-version"
            );
    }

    /// <summary>Reports nodes that take a certificate without usages for a node's, despite access control.</summary>
    public static Finding? Certificates(IEnumerable<NodeReport> nodes, GetAccessResponse? access)
    {
        if (access?.AwaitedNodes is [_, ..] awaited)
            return Warning(
                CheckNames.Nodes,
                "any certificate without extendedKeyUsage bypasses access control, and can become an administrator, "
                    + $"because PD has not seen one with serverAuth on {List(awaited)}",
                "run these nodes with this release, and with certificates for serverAuth and clientAuth. "
                    + "First renew those of TiDB and actor clients (docs/operating/access.md#nodes-are-trusted)"
            );
        var downgraded = nodes.Where(IgnoresUsages).ToList();
        return access?.Policy is not { IsEnabled: true } || downgraded.Count == 0
            ? null
            : Warning(
                CheckNames.Nodes,
                $"any certificate without extendedKeyUsage can become an administrator on {Nodes(downgraded)}, "
                    + $"because release {FirstRelease} takes it for a node's",
                "upgrade again. Then check the grants with tkv ctl user list (docs/operating/upgrades.md#downgrade)"
            );
    }

    /// <summary>A published program's version also has its commit, after a plus sign.</summary>
    public static bool IgnoresUsages(NodeReport node) => node.Version.Split('+')[0] == FirstRelease;

    /// <summary>
    /// Compares the settings of the nodes that keep data. Applications that only use the cluster have their own.
    /// </summary>
    public static IEnumerable<Finding> Settings(IReadOnlyList<NodeReport> nodes)
    {
        var compared = nodes.Where(n => n.Settings.Count > 0 && !n.Roles.Contains("client")).ToList();
        // A node omits the settings of Akka that have their default value.
        var different =
            from node in compared
            from setting in node.Settings
            where !setting.IsPerNode
            group (node.Address, setting.Value) by setting.Name into given
            let values = given.UnionBy(compared.Select(n => (n.Address, Value: "not set")), v => v.Address).ToList()
            where values.DistinctBy(v => v.Value).Count() > 1
            group $"{given.Key} ({Values(values)})" by _sharedSettings.Contains(given.Key);
        const string Restart = "one node after the other (docs/operating/nodes.md#restart-nodes-one-by-one)";
        foreach (var settings in different)
        {
            var finding = settings.Key
                ? Warning(
                    CheckNames.Settings,
                    $"the nodes differ in settings on which leases rely: {List(settings)}",
                    $"give all nodes the same values, {Restart}"
                )
                : Note(
                    CheckNames.Settings,
                    $"the nodes differ in {List(settings)}",
                    $"unless that is intended, give all nodes the same values, {Restart}"
                );
            finding.HasQuote = true;
            yield return finding;
        }
    }

    /// <summary>Returns "x on a and b; y on c".</summary>
    private static string Values(IEnumerable<(string Address, string Value)> values) =>
        string.Join(
            "; ",
            values
                .GroupBy(v => v.Value.Length == 0 ? "empty" : v.Value, v => v.Address)
                .Select(same => $"{same.Key} on {List(same)}")
        );
}
