using Google.Protobuf;
using Grpc.Core;
using Grpc.Net.Client;
using TiKvActors.Client;
using TiKvActors.Protocol.ImportSstpb;
using TiKvActors.Protocol.Keys;
using Context = TiKvActors.Protocol.Kvrpcpb.Context;
using Pair = TiKvActors.Protocol.ImportSstpb.Pair;
using TikvRpc = TiKvActors.Protocol.Tikvpb.Tikv;

namespace TiKvActors.Hosting.Tests.Services;

/// <summary>Makes the calls with which TiDB builds an index, in its own keyspace for each test.</summary>
[Collection<SharedPlayground>]
public sealed class ImportServiceTests(SharedPlayground cluster) : RowTestBase, IAsyncLifetime
{
    private readonly Dictionary<ulong, GrpcChannel> _channels = [];
    private TikvClient _client = null!;
    private ByteString _prefix = null!;
    private Context _leader = null!;

    private ImportSST.ImportSSTClient Leader => new(_channels[_leader.Peer.StoreId]);

    public async ValueTask InitializeAsync()
    {
        (var name, _client) = await cluster.CreateKeyspaceAsync();
        await CommitAsync(_client, ("a", "0"));
        _prefix = await KeyInAsync(_client, name, "");
        var start = RegionKeys.FromTxnKey(_prefix);
        var end = RegionKeys.FromTxnKey(ByteString.CopyFrom(KeyRanges.EndOfPrefix(_prefix.Span)));
        await PauseSchedulingAsync(name, start, end);
        foreach (var store in await _client.Admin.Stores.ListAsync())
            _channels[store.Id] = GrpcChannel.ForAddress($"http://{store.Address}");
        _leader = await Eventually.NotNullAsync(
            () => FindLeaderAsync(start, end),
            "the keyspace has a region whose leader stays"
        );
    }

    public ValueTask DisposeAsync()
    {
        foreach (var channel in _channels.Values)
            channel.Dispose();
        return ValueTask.CompletedTask;
    }

    [Fact]
    public async Task Rows_appear_with_the_ingestion_and_watchers_see_them_then()
    {
        var large = new string('x', 1000);
        await using var watch = await TestWatch.BeginAsync(_client, new() { Ordered = true });
        var commitTs = await TimestampAsync();
        await CommitAsync(_client, ("k2", "newer"));
        Assert.Equal(["Put k2 newer"], await watch.CatchUpAsync(_client));

        var meta = Assert.Single((await WriteAsync(Leader, commitTs, "k1=1", "k2=2", $"k3={large}")).Metas);
        Assert.Null(await GetAsync("k1"));
        var ingestion = await Leader.MultiIngestAsync(new() { Context = _leader, Ssts = { meta } });

        Assert.Null(ingestion.Error);
        Assert.Equal(("1", "newer", large), (await GetAsync("k1"), await GetAsync("k2"), await GetAsync("k3")));
        Assert.Equal(["Put k2 newer", "Put k1 1", $"Put k3 {large}"], await watch.CatchUpAsync(_client));
        var again = await Leader.IngestAsync(new() { Context = _leader, Sst = meta });
        Assert.NotNull(again.Error.StaleCommand);
    }

    [Fact]
    public async Task Followers_take_the_rows_and_describe_none()
    {
        var followers = _channels.Where(store => store.Key != _leader.Peer.StoreId).ToList();
        Assert.NotEmpty(followers);
        foreach (var (_, channel) in followers)
            Assert.Equal(new(), await WriteAsync(new(channel), await TimestampAsync(), "k=1"));
    }

    [Fact]
    public async Task Invalid_rows_are_refused_permanently_and_a_changed_region_is_not()
    {
        var commitTs = await TimestampAsync();
        Assert.Contains("is not above", (await WriteAsync(Leader, commitTs, "k2=1", "k1=1")).Error.Message);
        Assert.Contains("no pairs", (await WriteAsync(Leader, commitTs)).Error.Message);
        Assert.Contains("commit timestamp", (await WriteAsync(Leader, 0, "k=1")).Error.Message);

        var meta = Assert.Single((await WriteAsync(Leader, commitTs, "k=1")).Metas);
        await _client.Admin.Regions.SplitAsync(["j"], Protocol.KeyKind.Transactional);
        Assert.NotNull((await Leader.IngestAsync(new() { Context = _leader, Sst = meta })).Error.EpochNotMatch);
        Assert.Null(await GetAsync("k"));
    }

    [Fact]
    public async Task Duplicates_are_the_keys_that_an_import_has_given_another_value()
    {
        await CommitAsync(_client, ("deleted", "0"), ("old", "0"), ("twice before", "0"));
        await CommitAsync(_client, ("deleted", null), ("twice before", "1"));
        var before = await TimestampAsync();
        var first = await TimestampAsync();
        await IngestAsync(first, "both=1", "deleted=1", "old=1", "repeated=1");
        await IngestAsync(first, "repeated=1");
        await IngestAsync(await TimestampAsync(), "both=2", "once=2");

        var request = new DuplicateDetectRequest
        {
            Context = _leader,
            StartKey = KeyOf("a"),
            EndKey = KeyOf("z"),
            MinCommitTs = before,
        };
        using var call = Leader.DuplicateDetect(request);
        var pairs = await call.ResponseStream.ReadAllAsync().SelectMany(batch => batch.Pairs).ToListAsync();

        Assert.Equal(
            ["both=2", "both=1", "old=1", "old=0"],
            pairs.Select(pair => $"{pair.Key.ToStringUtf8()[_prefix.Length..]}={pair.Value.ToStringUtf8()}")
        );
    }

    /// <returns>Null until the range is a region that no operator moves, and PD knows its leader.</returns>
    private async Task<Context?> FindLeaderAsync(ByteString start, ByteString end)
    {
        var operators = await _client.Admin.Scheduling.ListOperatorsAsync();
        var regions = await _client.Admin.Regions.ListAsync();
        var found = regions.FirstOrDefault(r => r.Region.StartKey == start && r.Region.EndKey == end);
        if (found?.Leader is null || operators.Any(running => running.RegionId == found.Region.Id))
            return null;
        var context = new Context
        {
            RegionId = found.Region.Id,
            RegionEpoch = found.Region.RegionEpoch,
            Peer = found.Leader,
        };

        // Before a new region's first election, PD names the peer that it expects to win.
        var store = new TikvRpc.TikvClient(_channels[found.Leader.StoreId]);
        var response = await store.ReadIndexAsync(new() { Context = context });
        return response.RegionError is null ? context : null;
    }

    private async Task PauseSchedulingAsync(string id, ByteString start, ByteString end)
    {
        var rule = new
        {
            id,
            labels = new[]
            {
                new
                {
                    key = "schedule",
                    value = "deny",
                    ttl = "1m0s",
                },
            },
            rule_type = "key-range",
            data = new[]
            {
                new { start_key = Convert.ToHexString(start.Span), end_key = Convert.ToHexString(end.Span) },
            },
        };
        using var http = new HttpClient();
        using var response = await http.PostAsJsonAsync(
            $"http://{cluster.Endpoint}/pd/api/v1/config/region-label/rule",
            rule
        );
        response.EnsureSuccessStatusCode();
    }

    private ByteString KeyOf(string key) => ByteString.CopyFrom([.. _prefix, .. ByteString.CopyFromUtf8(key)]);

    private async Task<ulong> TimestampAsync()
    {
        await using var transaction = await _client.Transactions.BeginAsync();
        return transaction.StartTimestamp;
    }

    private async Task<string?> GetAsync(string key)
    {
        await using var transaction = await _client.Transactions.BeginAsync();
        return await transaction.GetStringAsync(key);
    }

    private async Task IngestAsync(ulong commitTs, params string[] pairs)
    {
        var meta = Assert.Single((await WriteAsync(Leader, commitTs, pairs)).Metas);
        Assert.Null((await Leader.MultiIngestAsync(new() { Context = _leader, Ssts = { meta } })).Error);
    }

    /// <summary>Sends each pair, given as key=value, in its own batch.</summary>
    private async Task<WriteResponse> WriteAsync(ImportSST.ImportSSTClient store, ulong commitTs, params string[] pairs)
    {
        using var call = store.Write();
        var meta = new SSTMeta
        {
            Uuid = ByteString.CopyFrom(Guid.NewGuid().ToByteArray()),
            RegionId = _leader.RegionId,
            RegionEpoch = _leader.RegionEpoch,
        };
        await call.RequestStream.WriteAsync(new() { Meta = meta });
        foreach (var parts in pairs.Select(pair => pair.Split('=')))
        {
            var pair = new Pair { Key = KeyOf(parts[0]), Value = ByteString.CopyFromUtf8(parts[1]) };
            var batch = new WriteBatch { CommitTs = commitTs, Pairs = { pair } };
            await call.RequestStream.WriteAsync(new() { Batch = batch });
        }

        await call.RequestStream.CompleteAsync();
        return await call;
    }
}
