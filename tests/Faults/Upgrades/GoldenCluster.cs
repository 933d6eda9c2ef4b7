using System.IO.Compression;
using Google.Protobuf;
using TiKvActors.Backup;
using TiKvActors.Client;
using TiKvActors.Protocol.Etcdserverpb;
using TiKvActors.Stress.Check;

namespace TiKvActors.Faults.Upgrades;

/// <summary>
/// A cluster that uses every feature that nodes persist. One release writes it, and later ones check it. A single node
/// has etcd's keys and a snapshot of PD. Six nodes have TLS, access control, sites, copysets, and all of PD's events.
/// </summary>
internal sealed class GoldenCluster : RowTestBase, IAsyncDisposable
{
    private const long LeaseId = 7;
    private const long Decades = 3_000_000_000;

    private static readonly string[] _snapshotSettings =
    [
        "tikv.internal.pd.snapshot-interval = 3",
        "akka.persistence.snapshot-store.replicated.part-size = 1MiB",
    ];

    private static readonly ByteString _etcdKey = ByteString.CopyFromUtf8("leased");
    private static readonly PutRequest _largePut = new()
    {
        Key = ByteString.CopyFromUtf8("large"),
        Value = ByteString.CopyFrom(new byte[1 << 20]),
    };

    private readonly TemporaryDirectory _root = new();
    private readonly TemporaryDirectory _configuration = new();
    private readonly int _nodes;
    private readonly ServerCluster _servers;
    private readonly TikvTlsOptions? _tls;
    private readonly TikvClient _client;

    public GoldenCluster(int nodes, ITestOutputHelper print)
    {
        _nodes = nodes;
        var security = nodes > 1 ? new CampaignSecurity(_configuration.Path) : null;
        var settings = _configuration.File("node.conf");
        File.WriteAllLines(settings, security?.Settings ?? _snapshotSettings);
        _tls = security?.AdministratorTls;
        _servers = new ServerCluster(nodes, print) { Root = _root.Path, Settings = $"--config \"{settings}\"" };
        _client = ClientOf("DEFAULT");
    }

    private string Backups => _root.File("backups");

    private string Log => _root.File("log");

    private string KeyFile => _root.File("backup-key");

    /// <summary>Fills a new cluster, kills it, and saves its directories and backups.</summary>
    public async Task WriteAsync(string archive)
    {
        await StartAsync();
        await (_nodes == 1 ? WriteEtcdAsync() : SpreadOverSitesAsync());
        await WriteKeysAsync();
        await WriteBackupsAsync();
        await WriteUnfinishedWorkAsync();
        await WriteSettingsAsync();
        await _client.Raw.PutAsync("timestamp", $"{await _client.Admin.GetTimestampAsync()}");
        await Task.WhenAll(Enumerable.Range(0, _nodes).Select(node => _servers[node].KillAsync()));

        string[] unread = ["LOG*", "LOCK", "OPTIONS-*", "owner", "probe"];
        foreach (
            var file in unread.SelectMany(name => Directory.GetFiles(_root.Path, name, SearchOption.AllDirectories))
        )
            File.Delete(file);
        await ZipFile.CreateFromDirectoryAsync(_root.Path, archive);
    }

    /// <summary>Starts a saved cluster, and checks that it has what <see cref="WriteAsync"/> wrote.</summary>
    public async Task CheckAsync(string archive)
    {
        await ZipFile.ExtractToDirectoryAsync(archive, _root.Path);
        await StartAsync();
        var lastTimestamp = ulong.Parse((await _client.Raw.GetStringAsync("timestamp"))!);
        Assert.True(await _client.Admin.GetTimestampAsync() > lastTimestamp);
        await (_nodes == 1 ? CheckEtcdAsync() : CheckAccessControlAsync());
        await CheckKeysAsync("shop");
        await CheckBackupsAsync();
        await CheckUnfinishedWorkAsync();
        await CheckSettingsAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await _client.DisposeAsync();
        await _servers.DisposeAsync();
        _configuration.Dispose();
        _root.Dispose();
    }

    private async Task WriteEtcdAsync()
    {
        using var channel = ServerCluster.ChannelTo(_servers.PdOf(0));
        var etcd = new KV.KVClient(channel);
        // So many bytes cause a snapshot, which has several parts.
        for (var i = 0; i < 16; i++)
        {
            var put = await etcd.PutAsync(_largePut);
            await etcd.CompactAsync(new() { Revision = put.Header.Revision });
        }

        await new Lease.LeaseClient(channel).LeaseGrantAsync(new() { ID = LeaseId, TTL = Decades });
        await etcd.PutAsync(new() { Key = _etcdKey, Lease = LeaseId });
    }

    private async Task CheckEtcdAsync()
    {
        using var channel = ServerCluster.ChannelTo(_servers.PdOf(0));
        var large = Assert.Single((await new KV.KVClient(channel).RangeAsync(new() { Key = _largePut.Key })).Kvs);
        Assert.Equal((16, _largePut.Value), (large.Version, large.Value));
        var lease = await new Lease.LeaseClient(channel).LeaseTimeToLiveAsync(new() { ID = LeaseId, Keys = true });
        Assert.Equal((Decades, _etcdKey), (lease.GrantedTTL, Assert.Single(lease.Keys)));
    }

    private async Task SpreadOverSitesAsync()
    {
        await RunAsync("ctl user grant admin admin");
        await RunAsync("ctl access enable");
        await RunAsync("ctl site set a b c --voters 3");
    }

    private async Task CheckAccessControlAsync()
    {
        var tls = CampaignSecurity.ClientTls(_configuration.File("certs"), sendsActorMessages: false);
        await using var tenant = new TikvClient(_servers.Endpoints, new() { Tls = tls, Keyspace = "shop" });
        Assert.Equal("decades", await tenant.Raw.GetStringAsync("lasting"));
        await Assert.ThrowsAsync<PermissionDeniedException>(() => tenant.Raw.DeleteAsync("lasting"));
    }

    /// <summary>Leaves rows in compacted SST files, in ingested ones, and in the write-ahead log.</summary>
    private async Task WriteKeysAsync()
    {
        await RunAsync("ctl keyspace create shop");
        await using var shop = ClientOf("shop");
        await FillAsync(shop, KeyKinds.Transactional);
        await CommitAsync(shop, ("gone", "x"), ("z", "first"));
        await shop.Raw.BatchPutAsync([new("gone", "x"), new("range", "x")]);
        await RunAsync("ctl compact");
        await shop.Imports.LoadAsync(RowsToLoad);
        await shop.Admin.Regions.SplitAsync(["k100"], Protocol.KeyKind.Transactional);
        await shop.Raw.PutAsync("lasting", "decades", TimeSpan.FromSeconds(Decades));
        await shop.Raw.DeleteAsync("gone");
        await RunAsync("raw delete-range r s --keyspace shop");
        await RunAsync("backup log start --keyspace shop", Log);
        await CommitAsync(shop, ("gone", null), ("z", "second"));
        await RunAsync("backup log stop");
    }

    private async Task CheckKeysAsync(string keyspace, bool hasRawKeys = true)
    {
        await using var client = ClientOf(keyspace);
        Assert.Equal([.. Rows, ("z", "second")], await ScanTransactionalAsync(client));
        await CommitAsync(client, ("z", "third"));
        if (!hasRawKeys)
            return;
        Assert.Equal([.. Rows, ("lasting", "decades")], await ScanAsync(client.Raw));
        var remaining = (await client.Raw.GetTtlAsync("lasting"))!.Value.Remaining!.Value;
        Assert.InRange(remaining.TotalSeconds, Decades / 2, Decades * 1.1);
    }

    private async Task WriteBackupsAsync()
    {
        await File.WriteAllTextAsync(KeyFile, new string('7', 64));
        await RunAsync("backup create", Backups, "cluster");
        await RunAsync("backup create --keyspace shop", Backups, "encrypted", "--encryption-key-file", KeyFile);
        // These stay paused, because their location won't exist.
        await RunAsync("backup schedule add yearly", Backups, "--cron", "0 0 1 1 *", "--keep", "7");
        await RunAsync("backup schedule pause yearly");
        await RunAsync("backup log start --keyspace shop", _configuration.File("log"), "audit");
        await RunAsync("backup log pause audit");
    }

    private async Task CheckBackupsAsync()
    {
        await RunAsync("restore --keyspace shop --into plain", Backups, "cluster");
        await CheckKeysAsync("plain");
        await RunAsync("restore --into decrypted", Backups, "encrypted", "--encryption-key-file", KeyFile);
        await CheckKeysAsync("decrypted");
        await RunAsync("restore --to latest --into logged", Log);
        await CheckKeysAsync("logged", hasRawKeys: false);
        Assert.Contains("0 0 1 1 *", await RunAsync("backup schedule list"));
        Assert.NotNull(await _client.Admin.LogBackups.GetAsync("audit"));
    }

    /// <summary>Leaves an import's fence, and locks of a committed and of an uncommitted transaction.</summary>
    private async Task WriteUnfinishedWorkAsync()
    {
        using var interruption = new Interruption();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() =>
            _client.Imports.LoadAsync(RowsToLoad, new() { Progress = interruption }, interruption.Token)
        );
        await AbandonAsync(_client, await KeyAsync("a"), await KeyAsync("committed"));
        await AbandonAsync(_client, await KeyAsync("b"), await KeyAsync("uncommitted"), commitsPrimary: false);

        Task<ByteString> KeyAsync(string key) => KeyInAsync(_client, "DEFAULT", key);
    }

    private async Task CheckUnfinishedWorkAsync()
    {
        Assert.Equal([("committed", "left")], await ScanTransactionalAsync(_client));
        Assert.Single(await _client.Imports.ListAsync());
        await _client.Imports.LoadAsync(RowsToLoad);
        Assert.Equal(Rows, (await ScanAsync(_client.Raw)).Where(row => row.Key != "timestamp"));
    }

    private async Task WriteSettingsAsync()
    {
        var store = (await _client.Admin.Stores.ListAsync())[0].Id;
        await _client.Admin.Gc.SetBarrierAsync("reports", await _client.Admin.GetTimestampAsync(), ttl: null);
        await RunAsync("ctl user grant tenant read shop");
        await RunAsync("ctl keyspace limit shop --requests 1000 --size 10GiB");
        await RunAsync("ctl cluster hold-version");
        await RunAsync("ctl config set region-schedule-limit 7");
        await RunAsync($"ctl store label {store} disk=ssd");
        await RunAsync($"ctl store weight {store} 2 1");
        await RunAsync($"ctl store limit {store} 500");
        await RunAsync("ctl scheduler remove balance-leader");
        await RunAsync("ctl placement set orders --start order: --end order; --not-in disk=tape");
        await RunAsync("ctl keyspace create closed");
        await RunAsync("ctl keyspace disable closed");
    }

    private async Task CheckSettingsAsync()
    {
        Assert.Contains("reports", await RunAsync("ctl gc"));
        Assert.Matches("tenant +read +shop", await RunAsync("ctl user list"));
        Assert.Matches("shop +1000 +10 GiB", await RunAsync("ctl keyspace limit"));
        Assert.Matches("region-schedule-limit +7", await RunAsync("ctl config show"));
        Assert.Matches("orders.*tape", await RunAsync("ctl placement show"));
        await Eventually.TrueAsync(
            async () => (await _client.Admin.Nodes.ListAsync()).Versions is { IsHeld: true },
            "the cluster version is still held"
        );
    }

    private Task StartAsync() =>
        Task.WhenAll(
            Enumerable.Range(0, _nodes).Select(n => _servers.Launch(n, $"--site {"abc"[n % 3]}").ReadyAsync())
        );

    private TikvClient ClientOf(string keyspace) =>
        new(
            _servers.Endpoints,
            new()
            {
                Keyspace = keyspace,
                Tls = _tls,
                CallTimeout = TimeSpan.FromMinutes(1),
            }
        );

    /// <param name="arguments">Further arguments, which may contain spaces.</param>
    private Task<string> RunAsync(string command, params string[] arguments)
    {
        string[] tls = _tls is null
            ? []
            : [$"--cacert={_tls.CaFile}", $"--cert={_tls.CertificateFile}", $"--key={_tls.KeyFile}"];
        return _servers.RunAsync([.. command.Split(' '), .. arguments, .. tls, "--timeout=60"]);
    }

    /// <summary>Cancels an import when it has written rows.</summary>
    private sealed class Interruption : CancellationTokenSource, IProgress<TransferProgress>
    {
        public void Report(TransferProgress value)
        {
            if (value is { Step: "write", Keys: > 0 })
                Cancel();
        }
    }
}
