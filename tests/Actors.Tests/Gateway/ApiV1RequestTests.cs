using Google.Protobuf;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Rows;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Actors.Tests.Gateway;

/// <summary>
/// Sends raw requests as TiKV's clients do without a keyspace: to the region whose bounds contain the plain key. The
/// keys are between "q" and "t", where the bounds of the raw regions are, too.
/// </summary>
[Collection<ThreeNodes>]
public sealed class ApiV1RequestTests(ThreeNodes shared) : IAsyncLifetime
{
    private static readonly string[] _keys = ["q1", "q2", "q3", "r", "r\0\0\0a", "r\0\0\0z", "r1", "s1"];

    private readonly TestCluster _cluster = shared.Cluster;

    public async ValueTask InitializeAsync()
    {
        await _cluster.Client.SplitAsync("q2");
        await _cluster.Client.SplitAsync("r1");
        foreach (var key in _keys)
            await SendAsync<RawPutResponse>(key, new RawPutRequest { Key = Bytes(key), Value = Bytes($"={key}") });
    }

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    [Fact]
    public async Task Plain_keys_are_those_of_the_keyspace_DEFAULT()
    {
        Assert.Equal("=q1", await _cluster.Client.GetAsync("q1"));
        await _cluster.Client.PutAsync("q3", "changed", ttl: 1000);

        var got = await SendAsync<RawGetResponse>("q3", new RawGetRequest { Key = Bytes("q3"), Cf = "default" });
        var ttl = await SendAsync<RawGetKeyTTLResponse>("q3", new RawGetKeyTTLRequest { Key = Bytes("q3") });
        var swap = new RawCASRequest
        {
            Key = Bytes("q3"),
            PreviousValue = got.Value,
            Value = Bytes("swapped"),
        };
        var swapped = await SendAsync<RawCASResponse>("q3", swap);
        await SendAsync<RawDeleteResponse>("q1", new RawDeleteRequest { Key = Bytes("q1") });

        Assert.Equal("changed", got.Value.ToStringUtf8());
        Assert.InRange(ttl.Ttl, 900ul, 1000ul);
        Assert.True(swapped.Succeed);
        Assert.Equal("swapped", await _cluster.Client.GetAsync("q3"));
        Assert.Null(await _cluster.Client.GetAsync("q1"));
    }

    /// <summary>client-java reads the empty key at each start, and repeats a refused read for two seconds.</summary>
    [Fact]
    public async Task Empty_key_is_not_found_and_cannot_be_written()
    {
        var put = new RawPutRequest { Context = new Context(), Value = Bytes("value") };

        var ofPut = await _cluster.Client.AskAsync<RawPutResponse>(_cluster.Node(1), put);
        var ofGet = await SendAsync<RawGetResponse>("", new RawGetRequest());

        Assert.Contains("the key is empty", ofPut!.Error);
        Assert.True(ofGet.NotFound);
    }

    [Fact]
    public async Task Batch_spans_the_real_regions()
    {
        var puts = new RawBatchPutRequest { Pairs = { Pair("q1", "a"), Pair("q3", "b") } };
        await SendAsync<RawBatchPutResponse>("q1", puts);
        await SendAsync<RawBatchDeleteResponse>("q2", new RawBatchDeleteRequest { Keys = { Bytes("q2"), Bytes("r") } });

        var gets = new RawBatchGetRequest { Keys = { _keys.Take(4).Select(Bytes) } };
        var got = await SendAsync<RawBatchGetResponse>("q1", gets);

        Assert.Equal(puts.Pairs, got.Pairs.OrderBy(pair => pair.Key.ToStringUtf8()));
    }

    [Theory]
    [InlineData(0u)]
    [InlineData(2u)]
    [InlineData(3u)]
    [InlineData(100u)]
    public async Task Scan_fills_its_limit_and_stays_within_the_named_region(uint limit)
    {
        var regions = 0;
        await WalkAsync(async start =>
        {
            var forward = new RawScanRequest
            {
                StartKey = start,
                EndKey = Bytes("t"),
                Limit = limit,
            };
            var (region, page) = await SendToRegionAsync<RawScanResponse>(start, forward);
            Assert.Equal(KeysIn(region).Take((int)limit), KeysOf(page));

            var reverse = new RawScanRequest
            {
                StartKey = Bytes("t"),
                EndKey = Bytes("q"),
                Limit = limit,
                Reverse = true,
            };
            var (same, reversePage) = await SendToRegionAsync<RawScanResponse>(start, reverse);
            Assert.Equal(KeysIn(same).Reverse().Take((int)limit), KeysOf(reversePage));
            regions++;
        });

        Assert.InRange(regions, 3, int.MaxValue);
    }

    [Fact]
    public async Task Batch_scan_has_a_limit_for_each_range()
    {
        var scan = new RawBatchScanRequest { Ranges = { Range("q", "q9"), Range("q3", "t") }, EachLimit = 2 };

        Assert.Equal(["q1", "q2", "q3", "r"], KeysOf(await SendAsync<RawBatchScanResponse>("q", scan)));
    }

    [Fact]
    public async Task Checksum_counts_each_key_once_and_without_a_prefix()
    {
        var expected = new RangeChecksum();
        foreach (var key in _keys)
            expected.Add(Bytes(key).Span, Bytes($"={key}").Span);

        var total = new RawChecksumResponse();
        await WalkAsync(async start =>
        {
            var request = new RawChecksumRequest { Ranges = { Range("q", "t") } };
            var (_, part) = await SendToRegionAsync<RawChecksumResponse>(start, request);
            total.Checksum ^= part.Checksum;
            total.TotalBytes += part.TotalBytes;
        });

        Assert.Equal((expected.Crc64Xor, expected.TotalBytes), (total.Checksum, total.TotalBytes));
    }

    [Fact]
    public async Task Deletion_of_a_range_ends_with_the_named_region()
    {
        var request = new RawDeleteRangeRequest { StartKey = Bytes("q2") };
        var (region, _) = await SendToRegionAsync<RawDeleteRangeResponse>(request.StartKey, request);

        var left = await _keys.ToAsyncEnumerable().Where(ExistsAsync).ToListAsync();
        Assert.Equal(["q1", .. _keys.Except(KeysIn(region))], left);
        Assert.Contains("s1", left);

        async ValueTask<bool> ExistsAsync(string key, CancellationToken cancellation) =>
            await _cluster.Client.GetAsync(key) is not null;
    }

    [Fact]
    public async Task Split_divides_the_region_that_really_has_the_key()
    {
        var split = new SplitRegionRequest { SplitKeys = { Bytes("q25") }, IsRawKv = true };

        var response = await SendAsync<SplitRegionResponse>("q25", split);

        Assert.Empty(response.Errors);
        var start = RegionKeys.FromRawRequestKey(APIVersion.V2, Bytes("r\0\0\0q25"));
        Assert.Contains(response.Regions, region => region.StartKey == start);
    }

    [Fact]
    public async Task Client_with_an_old_epoch_or_leader_is_sent_back()
    {
        var leader = await _cluster.LeaderOfAsync(Bytes("q"));
        var follower = _cluster.Running.First(node => node != leader.Node);
        var get = new RawGetRequest { Key = Bytes("q1"), Context = ContextOf(leader.Status.Region) };

        var ofFollower = await _cluster.Client.AskAsync<RawGetResponse>(follower, get);
        get.Context.RegionEpoch.Version--;
        var ofLeader = await _cluster.Client.AskAsync<RawGetResponse>(leader.Node, get);

        Assert.NotNull(ofFollower!.RegionError.NotLeader);
        Assert.NotNull(ofLeader!.RegionError.EpochNotMatch);
    }

    [Fact]
    public async Task Other_column_families_are_refused_with_the_remedy_and_without_rows()
    {
        var put = new RawPutRequest
        {
            Context = new Context(),
            Key = Bytes("q1"),
            Cf = "lock",
        };
        var scan = new RawScanRequest
        {
            Context = new Context(),
            Limit = 10,
            Cf = "lock",
        };

        var ofPut = await _cluster.Client.AskAsync<RawPutResponse>(_cluster.Node(1), put);
        var ofScan = await _cluster.Client.AskAsync<RawScanResponse>(_cluster.Node(1), scan);

        Assert.Contains("--api v1", ofPut!.Error);
        Assert.Contains("--api v1", ofScan!.RegionError.Message);
        Assert.Empty(ofScan.Kvs);
    }

    /// <summary>Visits the regions between "q" and "t", each with the first of those keys that it contains.</summary>
    private async Task WalkAsync(Func<ByteString, Task> visit)
    {
        var start = Bytes("q");
        while (!start.IsEmpty && KeyRanges.Compare(start, Bytes("t")) < 0)
        {
            var region = (await _cluster.LeaderOfAsync(start)).Status.Region;
            await visit(start);
            start = region.EndKey;
        }
    }

    private async Task<T> SendAsync<T>(string key, IRegionRequest request)
        where T : class, IRegionResponse => (await SendToRegionAsync<T>(Bytes(key), request)).Response;

    private async Task<(Region Region, T Response)> SendToRegionAsync<T>(ByteString key, IRegionRequest request)
        where T : class, IRegionResponse
    {
        var region = new Region();
        var response = await Eventually.NotNullAsync(
            async () =>
            {
                var leader = await _cluster.LeaderOfAsync(key);
                region = leader.Status.Region;
                request.Context = ContextOf(region);
                var reply = await _cluster.Client.AskAsync<T>(leader.Node, request);
                return reply?.RegionError is null ? reply : null;
            },
            $"{request.Descriptor.Name} is answered"
        );
        Assert.Equal("", (response as IErrorTextResponse)?.Error ?? "");
        return (region, response);
    }

    private static Context ContextOf(Region region) =>
        new()
        {
            ApiVersion = APIVersion.V1,
            RegionId = region.Id,
            RegionEpoch = region.RegionEpoch.Clone(),
        };

    private static IEnumerable<string> KeysIn(Region region) =>
        _keys.Where(key => KeyRanges.Contains(region, Bytes(key)));

    private static IEnumerable<string> KeysOf(IPairsResponse response) =>
        response.Rows.Select(row => row.Key.ToStringUtf8());

    private static KvPair Pair(string key, string value) => new() { Key = Bytes(key), Value = Bytes(value) };

    private static Protocol.Kvrpcpb.KeyRange Range(string start, string end) =>
        new() { StartKey = Bytes(start), EndKey = Bytes(end) };

    private static ByteString Bytes(string text) => ByteString.CopyFromUtf8(text);
}
