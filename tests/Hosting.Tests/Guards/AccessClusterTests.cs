using System.Security.Cryptography;
using Grpc.Core;
using TiKvActors.Client;
using TiKvActors.Host.Playground;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Hosting.Tests.Guards;

/// <summary>Tests of access control that need their own cluster.</summary>
[Trait("Tier", "Full")]
public sealed class AccessClusterTests
{
    [Fact]
    public async Task Stores_keep_the_grants_when_they_restart_without_PD_and_catch_up_later()
    {
        await using var cluster = await SecuredCluster.StartAsync("--stores 3 --pds 1");
        await cluster.RunAsync("admin", 0, "ctl user grant guest monitor");
        await Eventually.TrueAsync(
            () => File.Exists(cluster.FileOf("store-3", "access")),
            "the store has saved a policy"
        );
        await TypeAsync(cluster, "stop 3", "stopped");
        Assert.Contains("no response from", await cluster.RunAsync("admin", 0, "ctl user grant guest read shop"));
        Assert.Contains("no response from", await cluster.RunAsync("admin", 1, "ctl user revoke guest read shop"));
        Assert.Contains("no response from", await cluster.RunAsync("admin", 1, "ctl access enable"));
        Assert.Contains("no response from", await cluster.RunAsync("admin", 1, "ctl user remove guest"));
        await TypeAsync(cluster, "stop 2", "stopped");
        await TypeAsync(cluster, "stop 1", "stopped");
        File.Delete(cluster.FileOf("store-2", "access"));

        await cluster.Playground.TypeAsync("start 2\nstart 3");
        await RespondsAsync(cluster, node: 3, "shop", 403);
        await RespondsAsync(cluster, node: 3, "guest", 200);
        await RespondsAsync(cluster, node: 2, "monitor", 503);
        await RespondsAsync(cluster, node: 2, "node", 200);

        await cluster.Playground.TypeAsync("start 1");
        await RespondsAsync(cluster, node: 3, "guest", 403);
        await RespondsAsync(cluster, node: 2, "monitor", 200);
    }

    /// <summary>The node that stays runs PD itself, which must not confirm the grants without a majority.</summary>
    [Fact]
    public async Task Node_that_is_cut_off_stops_serving_users_even_after_a_restart()
    {
        await using var cluster = await SecuredCluster.StartAsync(
            "--stores 3 --pds 3 --set tikv.access.max-staleness=10s"
        );
        using var stream = new Tikv.TikvClient(cluster.Channel("shop", Ports.Store)).BatchCommands(
            deadline: DateTime.UtcNow.AddMinutes(2)
        );
        await TypeAsync(cluster, "stop 3", "stopped");
        await TypeAsync(cluster, "stop 2", "stopped");

        await RespondsAsync(cluster, node: 1, "monitor", 503);
        var end = await Assert.ThrowsAsync<RpcException>(async () =>
            await stream.ResponseStream.ReadAllAsync().CountAsync()
        );
        Assert.Equal(StatusCode.Unavailable, end.StatusCode);
        Assert.Contains("tikv.access.max-staleness", end.Status.Detail);

        await TypeAsync(cluster, "stop 1", "stopped");
        await cluster.Playground.TypeAsync("start 1");
        await RespondsAsync(cluster, node: 1, "node", 200);
        Assert.Equal(503, (int)(await cluster.Http("monitor", Ports.Management).GetAsync("/config")).StatusCode);

        await cluster.Playground.TypeAsync("start 2\nstart 3");
        await RespondsAsync(cluster, node: 1, "monitor", 200);
    }

    [Fact]
    public async Task Store_that_bootstraps_a_new_PD_gives_it_the_grants()
    {
        await using var cluster = await SecuredCluster.StartAsync("--stores 3 --pds 1");
        await cluster.Playground.TerminateAsync();
        var directory = cluster.FileOf("store-2");
        var offset = cluster.Playground.PortOffset + 1;
        await using var reset = new TkvProcess($"ctl unsafe reset-pd --yes --data \"{directory}\"");
        Assert.True(await reset.ExitAsync() == 0, reset.Output);
        var tls = string.Join(
            ' ',
            new PlaygroundTls(cluster.FileOf()).Settings.Select(s => $"--set {s.Replace("\"", "\\\"")}")
        );

        await using var server = new TkvProcess(
            $"server --data \"{directory}\" --port-offset {offset} --role pd,store {tls}"
        );
        await server.ReadyAsync();

        await Eventually.TrueAsync(
            async () => (await cluster.RunAsync("node", 0, "ctl user list")).Contains("reader"),
            "the new PD has the grants"
        );
        await cluster.RunAsync("shop", 1, "ctl keyspace create stolen");
        await cluster.RunAsync("admin", 1, "ctl keyspace create blog");
        await cluster.RunAsync("admin", 0, "ctl keyspace create blog --id 2");
    }

    [Fact]
    public async Task Node_warns_if_it_cannot_enforce_the_grants_or_write_its_audit_log()
    {
        await using var cluster = await SecuredCluster.StartAsync("--stores 1");
        await cluster.Playground.TerminateAsync();
        Directory.Delete(cluster.FileOf("store-1", "audit"), recursive: true);
        await File.WriteAllTextAsync(cluster.FileOf("store-1", "audit"), "not a directory");

        await using var plaintext = await PlaygroundProcess.StartAsync(
            $"--stores 1 --data {cluster.FileOf()}",
            cluster.Playground.PortOffset
        );
        await using var client = new TikvClient(plaintext.Endpoint);
        await client.Admin.Keyspaces.CreateAsync("unrecorded");

        await Eventually.TrueAsync(
            async () =>
            {
                var findings = $"{(await client.Admin.Monitoring.GetReportAsync()).Findings}";
                return findings.Contains("has no TLS") && findings.Contains("changes.jsonl");
            },
            "the diagnosis names both"
        );
    }

    [Fact]
    public async Task Full_keyspace_refuses_new_data_until_some_is_deleted()
    {
        await using var cluster = await SecuredCluster.StartAsync(
            "--stores 1 --set tikv.internal.disk.reclaim-interval=1s"
        );
        await cluster.RunAsync("admin", 0, "ctl keyspace limit shop --size 4MiB");
        var shop = cluster.Client("shop", "shop");
        var blog = cluster.Client("blog", "blog");
        await shop.Raw.BatchPutAsync([
            .. Enumerable.Range(0, 60).Select(i => new RawKeyValue($"k{i}", RandomNumberGenerator.GetBytes(100_000))),
        ]);

        await Eventually.TrueAsync(async () => !await AcceptsAsync(), "the keyspace is full");
        await Assert.ThrowsAsync<ServerErrorException>(() =>
            shop.Transactions.RunAsync(transaction => transaction.PutAsync("k", "v"))
        );
        Assert.Contains("(full)", await cluster.RunAsync("monitor", 0, "ctl keyspace limit"));
        await blog.Raw.PutAsync("k", "v");
        Assert.NotNull(await shop.Raw.GetAsync("k1"));
        await shop.Raw.DeleteRangeAsync("", "");

        await Eventually.TrueAsync(AcceptsAsync, "the keyspace has room again");

        async Task<bool> AcceptsAsync() =>
            await Record.ExceptionAsync(() => shop.Raw.PutAsync("probe", "v")) is not { } refusal
            || !Assert.IsType<ServerErrorException>(refusal).Message.Contains("size limit of 4 MiB");
    }

    private static async Task TypeAsync(SecuredCluster cluster, string command, string response)
    {
        var before = cluster.Playground.Output.Length;
        await cluster.Playground.TypeAsync(command);
        await Eventually.TrueAsync(
            () => cluster.Playground.Output[before..].Contains(response),
            () => cluster.Playground.Output
        );
    }

    private static Task RespondsAsync(SecuredCluster cluster, int node, string user, int status)
    {
        var http = cluster.Http(user, Ports.Management + node - 1);
        return Eventually.TrueAsync(
            async () =>
            {
                var request = http.GetAsync("/config");
                await ((Task)request).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                return request.IsCompletedSuccessfully && (int)(await request).StatusCode == status;
            },
            $"node {node} answers {user} with {status}"
        );
    }
}
