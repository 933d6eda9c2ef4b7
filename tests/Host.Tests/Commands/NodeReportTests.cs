using System.CommandLine;
using TiKvActors.Client;
using TiKvActors.Host.Commands;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Tests.Commands;

/// <summary>Tests what the nodes of a playground report about themselves, and <c>tkv ctl log-level</c>.</summary>
[Collection<SharedPlayground>]
public sealed class NodeReportTests(SharedPlayground playground)
{
    [Fact]
    public async Task Healthy_nodes_differ_only_in_settings_that_are_marked_so()
    {
        var nodes = await ReportsAsync(new NodeReportRequest { WithSettings = true });
        Assert.All(nodes, node =>
            Assert.Equal(nodes[0].Settings.Where(s => !s.IsPerNode), node.Settings.Where(s => !s.IsPerNode))
        );
        var settings = nodes[0].Settings.ToDictionary(s => s.Name, s => (s.Value, s.Origin));
        Assert.Equal(("63", "command line"), settings["tikv.pd.replica-schedule-limit"]);
        Assert.Equal(($"{new Uri(playground.Management).Port}", "command line"), settings["tikv.management.port"]);
        Assert.Equal(("cluster", "default"), settings["akka.actor.provider"]);
        Assert.All(
            nodes[0]
                .Settings.Where(s =>
                    !s.IsPerNode && s.Name != "tikv.pd.replica-schedule-limit" && !s.Name.Contains(".redis.")
                ),
            setting => Assert.Equal("default", setting.Origin)
        );
        Assert.DoesNotContain("akka.remote.dot-netty.tcp.connection-timeout", settings);
    }

    [Fact]
    public Task Each_node_has_joined_and_knows_the_round_trips_to_the_others() =>
        Eventually.TrueAsync(
            async () =>
            {
                var nodes = await ReportsAsync(new NodeReportRequest { WithEvents = true });
                return nodes.All(node =>
                    node.RoundTrips.Where(r => r.Micros > 0)
                        .Select(r => r.Address)
                        .SequenceEqual(nodes.Except([node]).Select(n => n.Address))
                    && node.Events.Any(e =>
                        e.Text == $"Node {node.Address} joined the cluster, with the roles pd, store"
                    )
                );
            },
            "all round trips are measured"
        );

    [Fact]
    public async Task Command_changes_the_log_level_of_one_node_or_of_all()
    {
        var nodes = (await ReportsAsync(new NodeReportRequest())).Select(n => n.Address).ToList();
        string Lines(params string[] levels) =>
            string.Concat(nodes.Zip(levels, (n, l) => $$"""{"node":"{{n}}","level":"{{l}}"}""" + "\n"));

        Assert.Equal(0, (await RunAsync("error", nodes[2])).ExitCode);
        Assert.NotEqual(0, (await RunAsync("loud")).ExitCode);
        Assert.NotEqual(0, (await RunAsync("error", nodes[1], "127.0.0.1:1")).ExitCode);
        Assert.Equal(
            ["warning", "warning", "error"],
            (await ReportsAsync(new NodeReportRequest())).Select(n => n.LogLevel)
        );
        Assert.Equal((0, Lines("warning", "warning", "warning")), await RunAsync("warning", "--json"));
        Assert.Matches($@"{nodes[2]} +warning", (await RunAsync()).Output);
    }

    private async Task<IReadOnlyList<NodeReport>> ReportsAsync(NodeReportRequest parts)
    {
        await using var tikv = new TikvClient(playground.Endpoint);
        // A node that is busy with other tests may miss the deadline of one report.
        return await Eventually.NotNullAsync(
            async () =>
                (await tikv.Admin.Monitoring.GetReportAsync(parts)).Nodes is { Count: 3 } nodes
                && nodes.All(n => n.Error.Length == 0)
                    ? nodes
                    : null,
            "three nodes report"
        );
    }

    private async Task<(int ExitCode, string Output)> RunAsync(params string[] arguments)
    {
        using var output = new StringWriter();
        var exitCode = await Tkv.RunAsync(
            ["ctl", "log-level", .. arguments, "--endpoint", playground.Endpoint],
            new InvocationConfiguration { Output = output, Error = TextWriter.Null }
        );
        return (exitCode, output.ToString());
    }
}
