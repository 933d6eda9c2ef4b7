using Google.Protobuf;
using TiKvActors.Backup.Cluster;
using TiKvActors.Client;
using TiKvActors.Protocol.Kvrpcpb;
using static TiKvActors.Backup.Tests.Samples;

namespace TiKvActors.Backup.Tests.Jobs;

/// <summary>
/// Keys of transactions without a keyspace that begin with the letters of keyspaces.
/// </summary>
public sealed class KeysOutsideOfKeyspacesTests : BackupTestBase
{
    private static readonly string[] _keys = ["r", "r\u0001", "result", "x", "x\u0001", "x1"];
    private static readonly Context _noKeyspace = new() { ApiVersion = APIVersion.V1 };

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Garbage_collection_and_compaction_keep_the_last_long_value()
    {
        await using var cluster = await EmbeddedCluster.StartAsync(
            settings: "tikv.gc { life-time = 3s, run-interval = 1s }"
        );
        var client = cluster.Client;
        await PutAllAsync(client, "old");
        await PutAllAsync(client, "new");
        await AbandonAsync(client, Bytes("x2"), Bytes("rest"));

        await Eventually.TrueAsync(
            async () =>
                await VersionsAsync(client, "result") is { Writes.Count: 1, Values.Count: 1 }
                && await VersionsAsync(client, "rest") is { Lock: null, Writes.Count: 1 },
            "the old version and the abandoned lock are gone"
        );
        await client.Admin.Stores.CompactAsync((await client.Admin.Stores.ListAsync())[0].Id);

        await AssertAllAsync(client, "new");
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Backup_and_the_log_of_a_log_backup_restore_long_values()
    {
        await using var source = await EmbeddedCluster.StartAsync();
        await FillAsync(source.Client);
        await PutAllAsync(source.Client, "saved");
        await AbandonAsync(source.Client, Bytes("x2"), Bytes("rest"));
        await source.Client.Backups.CreateAsync(Location, new() { Name = "full" });
        await source.RunAsync(0, "backup", "log", "start", $"{Location}");
        await PutAllAsync(source.Client, "logged");
        await source.RunAsync(0, "backup", "log", "stop");

        await using var fromBackup = await EmbeddedCluster.StartAsync();
        await fromBackup.RunAsync(0, "restore", $"{Location}", "full");
        await AssertAllAsync(fromBackup.Client, "saved");
        Assert.Equal("left", await GetAsync(fromBackup.Client, "rest"));
        await AssertRowsAsync(Rows, fromBackup.Client);
        Assert.Equal("left", (await fromBackup.RunAsync(0, "txn", "get", "rest", "--keyspace=.none")).Output.Trim());

        await using var fromLog = await EmbeddedCluster.StartAsync();
        await fromLog.RunAsync(0, "restore", $"{Location}", "--to", "latest");
        await AssertAllAsync(fromLog.Client, "logged");
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Diagnosis_reports_hashed_keys_and_the_garbage_collection_of_a_client()
    {
        await using var cluster = await EmbeddedCluster.StartAsync();
        await cluster.Client.Admin.Gc.AdvanceTxnSafePointAsync(await cluster.Client.Admin.GetTimestampAsync());
        foreach (var key in new[] { @"\x81", @"\x92", @"\xa3", @"\xb4" })
            await cluster.RunAsync(0, "txn", "put", key, "v", "--keyspace=.none");

        var (findings, _) = await cluster.RunAsync(1, "ctl", "diagnose", "--json");

        Assert.Contains("--api v1", findings);
        Assert.Contains("barrier client-gc", findings);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Backup_keeps_the_keys_of_a_nameless_keyspace_apart_from_a_later_one()
    {
        await using var source = await EmbeddedCluster.StartAsync();
        await source.RunAsync(0, "ctl", "keyspace", "create", "blog", "--id=2");
        var put = new RawPutRequest { Key = Bytes("r\0\0\u0001k"), Value = Bytes("of shop") };
        Assert.Empty((await AskAsync<RawPutResponse>(source.Client, put.Key, put.Clone)).Error);
        await source.RunAsync(0, "backup", "create", $"{Location}");

        await using var target = await EmbeddedCluster.StartAsync();
        await target.RunAsync(0, "restore", $"{Location}");

        await target.RunAsync(3, "raw", "get", "k", "--keyspace=blog");
        await target.RunAsync(0, "ctl", "keyspace", "create", "shop", "--id=1");
        Assert.Equal("of shop", (await target.RunAsync(0, "raw", "get", "k", "--keyspace=shop")).Output.Trim());
    }

    /// <summary>Returns a value for the family default, which ends like a raw value that expired in 1970.</summary>
    private static string LongValue(string text) => text.PadRight(300, '.') + "\0\0\0\0\0\0\0\u0005\u0001";

    private static async Task PutAllAsync(TikvClient client, string text)
    {
        foreach (var key in _keys.Select(Bytes))
        {
            var startTs = await client.Admin.GetTimestampAsync();
            var prewrite = new PrewriteRequest
            {
                Context = _noKeyspace,
                Mutations =
                {
                    new Mutation { Key = key, Value = Bytes(LongValue(text)) },
                },
                PrimaryLock = key,
                StartVersion = startTs,
                LockTtl = 60_000,
            };
            Assert.Empty((await AskAsync<PrewriteResponse>(client, key, prewrite.Clone)).Errors);
            var commit = new CommitRequest
            {
                Context = _noKeyspace,
                Keys = { key },
                StartVersion = startTs,
                CommitVersion = await client.Admin.GetTimestampAsync(),
            };
            Assert.Null((await AskAsync<CommitResponse>(client, key, commit.Clone)).Error);
        }
    }

    private static async Task AssertAllAsync(TikvClient client, string text)
    {
        foreach (var key in _keys)
            Assert.Equal(LongValue(text), await GetAsync(client, key));
    }

    private static async Task<string> GetAsync(TikvClient client, string key)
    {
        var request = new GetRequest
        {
            Context = _noKeyspace,
            Key = Bytes(key),
            Version = await client.Admin.GetTimestampAsync(),
        };
        return (await AskAsync<GetResponse>(client, request.Key, request.Clone)).Value.ToStringUtf8();
    }

    private static async Task<MvccInfo> VersionsAsync(TikvClient client, string key)
    {
        var request = new MvccGetByKeyRequest { Context = _noKeyspace, Key = Bytes(key) };
        return (await AskAsync<MvccGetByKeyResponse>(client, request.Key, request.Clone)).Info;
    }

    private static Task<T> AskAsync<T>(TikvClient client, ByteString key, Func<IRegionRequest> build)
        where T : class, IRegionResponse =>
        BulkClient.RunAsync(
            client,
            cluster =>
                cluster.Connection.TxnRouter.SendAsync<T>(cluster.Start("a test's request", default), key, build),
            default
        );
}
