using System.Text.Json;
using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Tests.Server;

/// <summary>Tests the logs and reports of <c>tkv server</c>.</summary>
[Trait("Tier", "Full")]
public sealed class ServerReportTests(ITestOutputHelper print)
{
    [Fact]
    public async Task Server_logs_JSON_from_its_start_to_its_end_and_knows_the_origins_of_its_settings()
    {
        using var directory = new TemporaryDirectory();
        await File.WriteAllTextAsync(
            directory.File("my.conf"),
            "tikv.pd { leader-schedule-limit = 3, merge-schedule-limit = 3 }"
        );
        await using var server = new ServerCluster(1, print) { Settings = "--api v1", HasManagement = true };
        await server
            .Launch(
                0,
                $"--log-format json --set tikv.pd.leader-schedule-limit=1 --config \"{directory.File("my.conf")}\""
            )
            .ReadyAsync();
        var node = server.AddressOf(0);
        await using (var tikv = await server.ConnectAsync())
        {
            var report = Assert.Single(
                (await tikv.Admin.Monitoring.GetReportAsync(new NodeReportRequest { WithSettings = true })).Nodes
            );
            Assert.Equal("", report.Error);
            Assert.Equal(
                [
                    ("tikv.monitoring.log-format", "command line"),
                    ("tikv.pd.leader-schedule-limit", "command line"),
                    ("tikv.pd.merge-schedule-limit", "my.conf"),
                ],
                report
                    .Settings.Where(s =>
                        s is { IsPerNode: false, Origin: not "default" } or { Name: "tikv.monitoring.log-format" }
                    )
                    .Select(s => (s.Name, s.Origin))
            );
            await tikv.Admin.Monitoring.SetLogLevelAsync(node, "debug");
            await tikv.Raw.PutAsync("a", "1");
            await tikv.Admin.Regions.SplitAsync(["m"], KeyKind.Raw);
            await server[0].PrintsAsync("TKA202");
        }

        Assert.Equal(0, await server[0].TerminateAsync());
        var lines = server[0].Output.Split('\n').ToLookup(line => line.StartsWith('{'));
        Assert.All(lines[false], line => Assert.Matches("^(ready in|waiting:|warning:|stopping:) ", line));
        var log = lines[true].Select(line => JsonSerializer.Deserialize<JsonElement>(line)).ToList();
        Assert.All(log, entry => Assert.Equal(node, entry.GetProperty("node").GetString()));
        var opened = log.Single(entry =>
            entry.GetProperty("message").GetString()!.StartsWith("TKA101", StringComparison.Ordinal)
        );
        Assert.NotEqual(0ul, opened.GetProperty("properties").GetProperty("StoreId").GetUInt64());
    }

    [Fact]
    public async Task Nodes_of_all_roles_agree_in_their_settings_and_record_the_loss_of_a_member()
    {
        await using var cluster = new ServerCluster(3, print) { Members = 1 };
        string[] roles = ["pd", "store", "store"];
        await Task.WhenAll(roles.Select((role, node) => cluster.Launch(node, $"--role {role}").ReadyAsync()));
        await cluster.AreMembersAsync(0, 1, 2);
        await using var tikv = new TikvClient(cluster.Endpoints);
        var nodes = await Eventually.NotNullAsync(
            async () =>
            {
                var all = (
                    await tikv.Admin.Monitoring.GetReportAsync(new NodeReportRequest { WithSettings = true })
                ).Nodes;
                return all.All(n => n.Error.Length == 0) ? all : null;
            },
            "all nodes report"
        );
        Assert.All(nodes, node =>
            Assert.Equal(nodes[0].Settings.Where(s => !s.IsPerNode), node.Settings.Where(s => !s.IsPerNode))
        );

        await cluster[1].SignalAsync("STOP");
        await RecordsAsync($"Node {cluster.AddressOf(1)} is unreachable");
        await RecordsAsync($"Node {cluster.AddressOf(1)} was marked as down and removed from the cluster");
        await cluster[2].TerminateAsync();
        await RecordsAsync($"Node {cluster.AddressOf(2)} left the cluster");

        Task RecordsAsync(string text) =>
            Eventually.TrueAsync(
                async () =>
                    (await tikv.Admin.Monitoring.GetReportAsync(new NodeReportRequest { WithEvents = true }))
                        .Nodes.Single(n => n.Address == cluster.AddressOf(0))
                        .Events.Any(e => e.Text == text),
                text
            );
    }
}
