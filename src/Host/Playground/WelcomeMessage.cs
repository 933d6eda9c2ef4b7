using System.Globalization;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Host.Playground;

/// <summary>The messages that a playground prints when it is ready.</summary>
internal static class WelcomeMessage
{
    /// <summary>Returns the line for which scripts wait, and the addresses, beginning with the console's.</summary>
    /// <param name="running">The numbers of the stores that have started.</param>
    public static string Addresses(
        PlaygroundOptions options,
        IReadOnlyList<int> running,
        string root,
        TimeSpan startTime,
        TidbProcess? tidb = null
    )
    {
        var rows = new List<(string Name, string Text)>();
        if (
            running.Select(n => PlaygroundAddress.ManagementOf(n, options)).Where(m => m.Enabled).ToList()
            is [var first, .. var others]
        )
            rows.Add(
                (
                    "Console",
                    first.Url + (others.Count == 0 ? "" : $"   (also on {Ports([.. others.Select(m => m.Port)])})")
                )
            );
        if (Endpoints(options) is { Length: > 0 } endpoints)
            rows.Add(("Clients", endpoints));
        if (tidb is not null)
            rows.Add(("SQL", $"mysql --host {PlaygroundAddress.Host} --port {tidb.Port} --user root --comments test"));
        var ports = Ports([.. running.Select(n => PlaygroundAddress.PublicPortOf(n, options))]);
        rows.Add(("Nodes", $"{PlaygroundAddress.Host}, {ports} (actor protocol)"));
        if (options.Sites is { } sites)
            rows.AddRange(sites.Names.Select(site => ($"Site {site}", Describe(site, sites))));
        rows.Add(("Data", options.DataDirectory is null ? $"{root} (removed at the end)" : root));
        var stores = running.Count == options.Stores ? $"{running.Count}" : $"{running.Count} of {options.Stores}";
        return string.Create(CultureInfo.InvariantCulture, $"ready in {startTime.TotalSeconds:0.0} s: {stores} ")
            + $"{Plurals.Plural(options.Stores, "store")}{(options.IsDemo ? " under a demo load" : "")}\n\n"
            + string.Concat(rows.Select(row => $"  {row.Name, -8} {row.Text}\n"));
    }

    /// <summary>Returns what to try first.</summary>
    public static string Hints(PlaygroundOptions options)
    {
        var endpoint = options.PortOffset == 0 ? "" : $" --endpoint {PlaygroundAddress.GrpcOf(1, options).PdAddress}";
        var commands = "";
        if (options.IsDemo)
            commands =
                "Watch regions split and spread: open the console, or run in a second terminal\n"
                + $"  {LauncherScript.ProgramName} ctl top{endpoint}\n";
        else if (options.TidbProgram is not null)
            commands = "Try it in a second terminal, with the mysql command above.\n";
        else if (Endpoints(options).Length > 0)
            commands = $"Try it in a second terminal:\n  {LauncherScript.ProgramName} raw put hello world{endpoint}\n";
        if (options.Sites is { Names: [var site, ..] })
        {
            return "Look at the sites in a second terminal:\n"
                + $"  {LauncherScript.ProgramName} ctl site show --endpoint {Endpoints(options)}\n"
                + $"Enter 'cut {site}' here to cut that site off, and 'heal {site}'; "
                + $"or 'stop {site}' and 'start {site}'. Ctrl-C stops everything.";
        }

        var store = Math.Min(2, options.Stores);
        return $"{commands}Enter 'stop {store}' here to stop that node, 'start {store}' to start it. "
            + "Ctrl-C stops everything.";
    }

    /// <summary>Returns PD's addresses as clients take them; empty if the playground serves no clients.</summary>
    public static string Endpoints(PlaygroundOptions options) =>
        string.Join(
            ',',
            Enumerable
                .Range(1, options.Pds)
                .Select(n => PlaygroundAddress.GrpcOf(n, options))
                .Where(g => g.Enabled)
                .Select(g => g.PdAddress)
        );

    private static string Describe(string site, SiteLayout sites) =>
        $"{Plurals.Plural(sites.NodesIn(site).Count, "node")} {string.Join(", ", sites.NodesIn(site))}"
        + string.Concat(
            sites
                .Names.Except([site])
                .Select(other => $"; {(int)sites.RoundTrip(site, other).TotalMilliseconds} ms to {other}")
        );

    private static string Ports(IReadOnlyList<int> ports) =>
        ports switch
        {
            [var only] => $"port {only}",
            [var first, _, .., var last] when last - first == ports.Count - 1 => $"ports {first} to {last}",
            _ => $"ports {string.Join(", ", ports)}",
        };
}
