using System.Net;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using TiKvActors.Actors.Nodes;
using TiKvActors.Host.Management;
using TiKvActors.Hosting;
using TiKvActors.Storage;

namespace TiKvActors.Host.Tests.Management;

/// <summary>
/// Tests a node in an application on .NET's generic host, the node's HTTP endpoints, and a member that is only a client
/// of its cluster.
/// </summary>
public class ManagementTests
{
    /// <summary>Dashboards and alerts rely on these names, so they must not change.</summary>
    private static readonly string[] _metrics =
    [
        "dotnet_process_memory_working_set_bytes gauge",
        "tikv_engine_wal_file_synced gauge",
        "tikv_gateway_requests gauge",
        "tikv_gateway_response_bytes gauge",
        "tikv_journal_batches_total counter",
        "tikv_journal_events_total counter",
        "tikv_pd_inconsistent_regions gauge",
        "tikv_pd_verifications_total counter",
        "tikv_process_refused_connections_total counter",
        "tikv_raftstore_active_peers gauge",
        "tikv_raftstore_region_count gauge",
        "tikv_store_acknowledged_writes_total counter",
        "tikv_store_collected_records_total counter",
        "tikv_store_damaged gauge",
        "tikv_store_damaged_replicas gauge",
        "tikv_store_disk_full gauge",
        "tikv_store_failed_reads_total counter",
        "tikv_store_open gauge",
        "tikv_store_received_snapshot_chunks_total counter",
    ];

    [Fact]
    public async Task Embedded_node_serves_clients_and_HTTP_requests_and_stops_its_application_when_it_leaves()
    {
        using var directory = new TemporaryDirectory();
        var port = 2551 + Ports.FreeOffset();
        using var application = Application(
            new TikvNodeOptions
            {
                DataDirectory = directory.File("data"),
                Port = port,
                ClientPortOffset = port - 2551,
            }
        );
        await application.StartAsync();
        var service = application.Services.GetRequiredService<TikvService>();
        await service.ReadyAsync().WaitAsync(TimeSpan.FromSeconds(60));
        await service.Client.Raw.PutAsync("key"u8.ToArray(), "value"u8.ToArray());
        using (
            var member = Application(
                new TikvNodeOptions
                {
                    Roles = [TikvRoles.Client],
                    Port = 0,
                    Join = [$"127.0.0.1:{port}"],
                }
            )
        )
        {
            await member.StartAsync();
            var memberService = member.Services.GetRequiredService<TikvService>();
            await memberService.ReadyAsync().WaitAsync(TimeSpan.FromSeconds(60));
            Assert.Equal("value"u8.ToArray(), await memberService.Client.Raw.GetAsync("key"u8.ToArray()));
            await member.StopAsync();
        }

        var settings = new ManagementSettings(Enabled: true, "127.0.0.1", port + 1, AllowsChanges: false);
        await using (await ManagementServer.StartAsync(service.Node, settings))
        using (var http = new HttpClient { BaseAddress = new Uri($"http://127.0.0.1:{settings.Port}") })
        {
            Assert.Equal("alive\n", await http.GetStringAsync("/alive"));
            using var ready = JsonDocument.Parse(await http.GetStringAsync("/ready"));
            Assert.True(ready.RootElement.GetProperty("ready").GetBoolean());
            using var members = JsonDocument.Parse(await http.GetStringAsync("/cluster/members"));
            Assert.Equal($"127.0.0.1:{port}", members.RootElement.GetProperty("pd").GetString());
            var metrics = await http.GetStringAsync("/metrics");
            Assert.Contains($"tikv_store_open{{node=\"127.0.0.1:{port}\"}} 1\n", metrics, StringComparison.Ordinal);
            Assert.Superset(
                _metrics.ToHashSet(),
                metrics.Split('\n').Select(line => line.Replace("# TYPE ", "", StringComparison.Ordinal)).ToHashSet()
            );
            using var config = JsonDocument.Parse(await http.GetStringAsync("/config"));
            Assert.Equal($"{port}", config.RootElement.GetProperty("akka.remote.dot-netty.tcp.port").GetString());
            using var refused = await http.DeleteAsync(new Uri($"/cluster/members/127.0.0.1:{port}", UriKind.Relative));
            Assert.Equal(HttpStatusCode.Forbidden, refused.StatusCode);
        }

        // When changes are allowed, an administrator can remove the node from the cluster. The application then ends
        // with its node.
        await using (await ManagementServer.StartAsync(service.Node, settings with { AllowsChanges = true }))
        using (var http = new HttpClient { BaseAddress = new Uri($"http://127.0.0.1:{settings.Port}") })
        {
            using var unknown = await http.DeleteAsync(new Uri("/cluster/members/127.0.0.1:1", UriKind.Relative));
            Assert.Equal(HttpStatusCode.NotFound, unknown.StatusCode);
            using var body = new StringContent("dry-run=true");
            using var withBody = await http.PutAsync($"/cluster/members/127.0.0.1:{port}?operation=leave", body);
            Assert.Equal(HttpStatusCode.BadRequest, withBody.StatusCode);
            var events = Tikv.Get(service.Node.System).Events;
            using var leaves = await http.DeleteAsync(new Uri($"/cluster/members/127.0.0.1:{port}", UriKind.Relative));
            Assert.Equal(HttpStatusCode.Accepted, leaves.StatusCode);
            var action = Assert.Single(events.Read(), e => e.Kind == Protocol.NodeEvent.Types.Kind.Action);
            Assert.Equal($"Make 127.0.0.1:{port} leave: requested by 127.0.0.1; begun over HTTP", action.Text);
            await application.WaitForShutdownAsync().WaitAsync(TimeSpan.FromSeconds(60));
        }
    }

    /// <summary>When the node starts, it can't reach the cluster that it is configured with.</summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Embedded_PD_node_with_the_data_of_another_cluster_is_refused_once_its_cluster_answers()
    {
        using var directory = new TemporaryDirectory();
        var offset = Ports.FreeOffset();
        var port = 2551 + offset;
        var options = new TikvNodeOptions
        {
            Roles = [TikvRoles.Pd],
            DataDirectory = directory.File("stray"),
            Port = port + 1,
            ClientPortOffset = offset + 1,
        };
        using (var alone = Application(options))
        {
            await alone.StartAsync();
            await alone.Services.GetRequiredService<TikvService>().ReadyAsync().WaitAsync(TimeSpan.FromSeconds(60));
            await alone.StopAsync();
        }

        using var stray = Application(options with { Join = [$"127.0.0.1:{port}"] });
        await stray.StartAsync();
        var service = stray.Services.GetRequiredService<TikvService>();
        var ready = service.ReadyAsync();
        var membership = Tikv.Get(service.Node.System).Membership!;
        await Eventually.TrueAsync(
            () => membership.Blocker.Contains($"127.0.0.1:{port}", StringComparison.Ordinal),
            "it waits for the other node"
        );
        Assert.False(membership.Refused.IsCompleted || ready.IsCompleted);

        using var cluster = Application(
            new TikvNodeOptions
            {
                DataDirectory = directory.File("data"),
                Port = port,
                ClientPortOffset = offset,
            }
        );
        await cluster.StartAsync();
        var refusal = await Assert.ThrowsAsync<StorageException>(() => ready.WaitAsync(TimeSpan.FromSeconds(60)));
        Assert.Contains(
            $"127.0.0.1:{port}, which is listed in --join (Join), belongs to",
            refusal.Message,
            StringComparison.Ordinal
        );
        await stray.WaitForShutdownAsync().WaitAsync(TimeSpan.FromSeconds(60));
        await cluster.StopAsync();
    }

    private static IHost Application(TikvNodeOptions options)
    {
        var builder = new HostApplicationBuilder(new HostApplicationBuilderSettings { DisableDefaults = true });
        builder.Services.AddSingleton(Options.Create(options)).AddTikvNode(_ => { });
        return builder.Build();
    }
}
