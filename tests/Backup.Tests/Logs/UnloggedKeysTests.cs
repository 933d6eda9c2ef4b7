using Google.Protobuf;
using Grpc.Net.Client;
using Microsoft.AspNetCore.DataProtection;
using Microsoft.Extensions.DependencyInjection;
using TiKvActors.Client;
using TiKvActors.Protocol.Etcdserverpb;

namespace TiKvActors.Backup.Tests.Logs;

/// <summary>Tests the keys that only full backups have: raw keys, and those of etcd's API.</summary>
[Collection<SharedPlayground>]
public sealed class UnloggedKeysTests(SharedPlayground cluster) : BackupTestBase
{
    [Fact]
    public async Task Restore_of_a_log_has_the_key_ring_and_the_raw_keys_of_its_full_backup()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client, KeyKinds.Raw);
        await cluster.RunAsync(0, "backup", "log", "start", $"{Location}", name, "--keyspace", name);
        await client.Raw.PutAsync("later", "not logged");
        await using var original = WithKeyRing(name);
        var cookie = original.GetDataProtector("cookies").Protect("ada");
        await cluster.RunAsync(0, "backup", "log", "stop", name);
        await cluster.RunAsync(0, "backup", "compare", $"{Location}", "--to", "latest");

        Assert.Matches(@"raw keys, so they are those of backup .* 00:0\d:\d\d before", await RestoreAsync("new"));
        Assert.Equal(Rows, await RawKeysAsync("new"));
        await using var restored = WithKeyRing($"{name}-new");
        Assert.Equal("ada", restored.GetDataProtector("cookies").Unprotect(cookie));

        await RestoreAsync("txn", "--only", "txn");
        Assert.Empty(await RawKeysAsync("txn"));

        await client.Admin.Keyspaces.CreateAsync($"{name}-used");
        await (await cluster.OpenAsync($"{name}-used")).Raw.PutAsync("own", "stays");
        Assert.Contains($"skipping the raw keys of keyspace {name}-used", await RestoreAsync("used"));
        Assert.Equal([("own", "stays")], await RawKeysAsync("used"));
        Assert.Single(await ScanTransactionalAsync(await cluster.OpenAsync($"{name}-used")));

        await InterruptAsync(
            (progress, stop) =>
                client.Backups.RestoreAsync(
                    Location,
                    new()
                    {
                        ToTimestamp = ulong.MaxValue,
                        IntoKeyspace = $"{name}-resumed",
                        Progress = progress,
                    },
                    stop
                )
        );
        Assert.Contains("resuming import", await RestoreAsync("resumed"));
        Assert.Equal(Rows, await RawKeysAsync("resumed"));

        async Task<string> RestoreAsync(string suffix, params string[] options) =>
            (
                await cluster.RunAsync(
                    0,
                    ["restore", $"{Location}", "--to", "latest", "--into", $"{name}-{suffix}", .. options]
                )
            ).Error;

        async Task<List<(string, string)>> RawKeysAsync(string suffix) =>
            await ScanAsync((await cluster.OpenAsync($"{name}-{suffix}")).Raw);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Restore_of_a_cluster_has_the_lasting_keys_of_etcd_and_overwrites_none()
    {
        await using var source = await EmbeddedCluster.StartAsync();
        using var channel = GrpcChannel.ForAddress($"http://{source.Endpoint}");
        var lease = await new Lease.LeaseClient(channel).LeaseGrantAsync(new() { TTL = 3600 });
        // These need several requests, by their number and by their size. The last one is as large as a put can be.
        List<(string Key, string Value)> lasting =
        [
            .. Rows,
            ("large 1", new string('1', 600_000)),
            ("large 2", new string('2', 600_000)),
            ("largest", new string('3', (1536 << 10) - 24)),
        ];
        foreach (var (key, value) in lasting)
            await PutAsync(source, key, value);
        await PutAsync(source, "/lock", "", lease.ID);
        await PutAsync(source, "/tidb/ddl/all_schema_versions/1", "1");
        await PutAsync(source, "/keyspaces/tidb/1/tidb/ddl/global_schema_version", "1");
        await FillAsync(source.Client);
        Assert.Equal(0, (await source.Client.Backups.CreateAsync(Location, new() { Keyspace = "DEFAULT" })).EtcdKeys);
        Assert.Matches(
            $@"etcd +{lasting.Count} keys",
            (await source.RunAsync(0, "backup", "create", $"{Location}", "all")).Output
        );
        await source.RunAsync(0, "backup", "log", "start", $"{Location}");
        await source.RunAsync(0, "backup", "log", "stop");

        await using var target = await EmbeddedCluster.StartAsync();
        await target.RunAsync(0, "restore", $"{Location}", "all", "--keyspace", "DEFAULT", "--into", "copy");
        Assert.Empty(await ReadAsync(target));
        await PutAsync(target, "k000", "own");
        var (_, messages) = await target.RunAsync(0, "restore", $"{Location}", "all");
        Assert.Matches("skipped 1 key of etcd's API .*k000", messages);
        Assert.Equal([("k000", "own"), .. lasting.Skip(1)], await ReadAsync(target));

        await using var fromLog = await EmbeddedCluster.StartAsync();
        await fromLog.RunAsync(0, "restore", $"{Location}", "--to", "latest");
        Assert.Equal(lasting, await ReadAsync(fromLog));
        await AssertRowsAsync(Rows, fromLog.Client);
    }

    private static async Task PutAsync(EmbeddedCluster target, string key, string value, long lease = 0)
    {
        using var channel = GrpcChannel.ForAddress($"http://{target.Endpoint}");
        await new KV.KVClient(channel).PutAsync(
            new()
            {
                Key = ByteString.CopyFromUtf8(key),
                Value = ByteString.CopyFromUtf8(value),
                Lease = lease,
            }
        );
    }

    private static async Task<List<(string, string)>> ReadAsync(EmbeddedCluster target)
    {
        using var channel = GrpcChannel.ForAddress($"http://{target.Endpoint}");
        var all = new RangeRequest { Key = ByteString.CopyFrom(0), RangeEnd = ByteString.CopyFrom(0) };
        var response = await new KV.KVClient(channel).RangeAsync(all);
        return [.. response.Kvs.Select(pair => (pair.Key.ToStringUtf8(), pair.Value.ToStringUtf8()))];
    }

    private ServiceProvider WithKeyRing(string keyspace) =>
        new ServiceCollection()
            .AddTikvClient($"{cluster.Endpoint},keyspace={keyspace}")
            .AddDataProtection()
            .PersistKeysToTikv()
            .Services.BuildServiceProvider();
}
