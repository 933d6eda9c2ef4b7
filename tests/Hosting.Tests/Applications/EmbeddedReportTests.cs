using Akka.Actor;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using TiKvActors.Actors.Nodes;
using TiKvActors.Client;
using TiKvActors.Protocol;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>Tests the reports and the log level of a node in an application.</summary>
[Trait("Tier", "Full")]
public sealed class EmbeddedReportTests : IDisposable
{
    private readonly TestApplication _application = new();

    public void Dispose() => _application.Dispose();

    [Fact]
    public async Task Node_keeps_its_records_over_a_restart_and_refuses_a_level_that_its_logger_drops()
    {
        using var host = _application.Build(services => services.AddTikvNode(_application.Place));
        await host.StartAsync();
        var tikv = host.Services.GetRequiredService<TikvService>();
        await tikv.ReadyAsync().WaitAsync(TestApplication.Timeout);
        var first = tikv.System;
        var address = Tikv.Get(tikv.System).Address;
        var refusal = await Assert.ThrowsAsync<ServerErrorException>(() =>
            tikv.Client.Admin.Monitoring.SetLogLevelAsync(address, "debug")
        );
        Assert.Contains(
            "level Debug for its logging category TiKvActors.Node",
            refusal.Message,
            StringComparison.Ordinal
        );
        await tikv.Client.Admin.Monitoring.SetLogLevelAsync(address, "warning");
        Tikv.Get(first).Events.Record(NodeEvent.Types.Kind.Action, "before the restart");
        var before = await Eventually.NotNullAsync(
            async () => await ReportAsync(first) is { Samples.Count: > 0 } report ? report : null,
            "the node has a sample"
        );
        Assert.Equal("application", before.Settings.Single(s => s.Name == "tikv.data-directory").Origin);

        AkkaCluster.Get(first).Down(AkkaCluster.Get(first).SelfAddress);
        await Eventually.TrueAsync(() => tikv.System != first, "the node has a new actor system");
        await tikv.ReadyAsync().WaitAsync(TestApplication.Timeout);
        var after = await ReportAsync(tikv.System);
        Assert.Equal(
            (before.StartedMillis, before.Samples[0], "warning"),
            (after.StartedMillis, after.Samples[0], after.LogLevel)
        );
        Assert.Contains(after.Events, e => e.Text == "before the restart");
        Assert.Single(_application.Log, entry => entry is ("TiKvActors.Node", LogLevel.Information, 401, _));
        await host.StopAsync();
    }

    [Fact]
    public async Task Node_without_a_store_and_without_its_cluster_reports()
    {
        using var host = _application.Build(services =>
            services.AddTikvNode(node =>
            {
                node.Roles = [TikvRoles.Client];
                node.Port = 0;
                node.Join = ["127.0.0.1:1"];
            })
        );
        await host.StartAsync();
        var system = host.Services.GetRequiredService<TikvService>().System;
        var report = await ReportAsync(system);
        Assert.Equal((Tikv.Get(system).Address, "", 0ul), (report.Address, report.Error, report.StoreId));
        Assert.Equal(["client"], report.Roles);
        Assert.DoesNotContain(report.Settings, s => s is { IsPerNode: false, Origin: not "default" });
        await host.StopAsync();
    }

    private static Task<NodeReport> ReportAsync(ActorSystem system) =>
        system
            .ActorSelection("/user/tikv/monitor")
            .Ask<NodeReport>(
                new NodeReportRequest
                {
                    HistorySeconds = 3600,
                    WithEvents = true,
                    WithSettings = true,
                    WithLockWaits = true,
                    WithShards = true,
                },
                TestApplication.Timeout
            );
}
