using Google.Protobuf;
using TiKvActors.Client.Admin;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Keyspacepb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Client.Tests;

public class AdminApiTests
{
    private readonly FakeCluster _cluster = new();

    [Fact]
    public async Task Lists_regions_with_user_keys_and_leaders()
    {
        _cluster.Split("m");
        _cluster.Lead(1, 2);
        var admin = await ConnectAsync();
        var regions = await admin.Regions.ListAsync();
        Assert.Equal(
            [("", "m", 1ul), ("m", "", 2ul)],
            regions.Select(r => (r.StartKey.S()!, r.EndKey.S()!, r.Leader!.StoreId))
        );
        Assert.Equal(3, (await admin.Stores.ListAsync()).Count);
    }

    [Theory]
    [InlineData(1, 1)]
    [InlineData(1_900, 2)]
    public async Task TTL_of_a_barrier_is_rounded_up(int milliseconds, long seconds)
    {
        await (await ConnectAsync()).Gc.SetBarrierAsync("backup", 5, TimeSpan.FromMilliseconds(milliseconds));
        Assert.Equal(
            seconds,
            _cluster.PdRequests.Select(r => r.Request).OfType<SetGCBarrierRequest>().Single().TtlSeconds
        );
    }

    /// <summary>Such boundaries are the keys of clients that use no keyspaces, and the limits of keyspaces.</summary>
    [Fact]
    public async Task Region_list_includes_boundaries_outside_any_keyspace()
    {
        _cluster.Split(RegionKeys.FromTxnKey(ByteString.CopyFromUtf8("t_1")));
        _cluster.Split(RegionKeys.FromTxnKey(ByteString.CopyFromUtf8("x\0\0\0")));
        var admin = await ConnectAsync();
        Assert.Equal(
            [("", "t_1"), ("t_1", "x\0\0\0"), ("x\0\0\0", "")],
            (await admin.Regions.ListAsync()).Select(r => (r.StartKey.S()!, r.EndKey.S()!))
        );
    }

    [Fact]
    public async Task Finds_a_region_by_id_and_by_key()
    {
        _cluster.Split("m");
        var admin = await ConnectAsync();
        Assert.Equal(1ul, (await admin.Regions.GetAsync(1))!.Region.Id);
        Assert.Equal("m", (await admin.Regions.GetByKeyAsync("x".B()))!.StartKey.S());
        Assert.Null(await admin.Regions.GetAsync(999));
    }

    [Fact]
    public async Task Splits_at_a_user_key()
    {
        var admin = await ConnectAsync();
        await admin.Regions.SplitAsync(["m".B()], KeyKind.Raw);
        var split = Assert.IsType<Protocol.Kvrpcpb.SplitRegionRequest>(Assert.Single(_cluster.KvRequests).Request);
        Assert.Equal("720000006D", Convert.ToHexString(Assert.Single(split.SplitKeys).Span));
        await Assert.ThrowsAsync<InvalidRequestException>(() => admin.Regions.SplitAsync([default], KeyKind.Raw));
    }

    [Fact]
    public async Task Split_at_an_existing_region_boundary_sends_no_request()
    {
        _cluster.Split("m");
        var admin = await ConnectAsync();
        Assert.Equal("m", Assert.Single(await admin.Regions.SplitAsync(["m".B()], KeyKind.Raw)).StartKey.S());
        Assert.Empty(_cluster.KvRequests);
    }

    [Fact]
    public async Task Split_at_a_cached_boundary_is_sent_if_the_regions_have_merged_since()
    {
        var merged = _cluster.Regions.Single().Clone();
        merged.RegionEpoch.Version += 2;
        _cluster.Split("m");
        var admin = await ConnectAsync();
        await admin.Regions.SplitAsync(["m".B()], KeyKind.Raw);
        _cluster.SetRegions(merged);
        await admin.Regions.SplitAsync(["m".B()], KeyKind.Raw);
        Assert.IsType<Protocol.Kvrpcpb.SplitRegionRequest>(Assert.Single(_cluster.KvRequests).Request);
    }

    [Fact]
    public async Task Keyspaces_are_listed_page_by_page()
    {
        var admin = await ConnectAsync();
        var all = Enumerable
            .Range(0, 20_001)
            .Select(i => new KeyspaceMeta { Id = (uint)i * 3, Name = $"k{i}" })
            .ToList();
        _cluster.OnPd = (_, request, _) =>
            Task.FromResult<IPdResponse?>(
                request is not GetAllKeyspacesRequest r
                    ? null
                    : new GetAllKeyspacesResponse
                    {
                        Header = Header(),
                        Keyspaces = { all.Where(k => k.Id >= r.StartId).Take((int)r.Limit) },
                    }
            );
        Assert.Equal(all.Select(k => (k.Id, k.Name)), (await admin.Keyspaces.ListAsync()).Select(k => (k.Id, k.Name)));
        Assert.Equal([0u, 29_998, 59_998], Asked<GetAllKeyspacesRequest>().Select(r => r.StartId));
        Assert.Equal(21u, (await admin.Keyspaces.GetAsync("k7"))!.Id);
        Assert.Null(await admin.Keyspaces.GetAsync("absent"));
    }

    /// <summary>The first attempt may have created the keyspace.</summary>
    [Fact]
    public async Task Keyspace_creation_is_undetermined_if_the_keyspace_exists_after_a_lost_response()
    {
        var admin = await ConnectAsync();
        Exists(after: () => throw new NodeUnreachableException("n1:1", "gone"));
        var unknown = await Assert.ThrowsAsync<UndeterminedException>(() => admin.Keyspaces.CreateAsync("k"));
        Assert.Contains("k is there", unknown.Message, StringComparison.Ordinal);
        Assert.Equal(2, Asked<CreateKeyspaceRequest>().Count());
    }

    [Fact]
    public async Task Keyspace_creation_fails_if_the_keyspace_exists_after_a_refusal()
    {
        var admin = await ConnectAsync();
        Exists(after: () => new CreateKeyspaceResponse { Header = Header(ErrorType.NotBootstrapped, "wait") });
        await Assert.ThrowsAsync<ServerErrorException>(() => admin.Keyspaces.CreateAsync("k"));
        Assert.Equal(2, Asked<CreateKeyspaceRequest>().Count());
    }

    /// <summary>The call timeout applies to each region, and not to each attempt.</summary>
    [Fact]
    public async Task Lock_and_version_searches_fail_when_a_region_does_not_respond()
    {
        var admin = await ConnectAsync(new TikvClientOptions { CallTimeout = TimeSpan.FromMilliseconds(300) });
        _cluster.OnKv = (address, _, _, _) => throw new NodeUnreachableException(address, "connection refused");
        var timeout = TimeSpan.FromSeconds(30);
        await Assert.ThrowsAsync<DeadlineExceededException>(() =>
            admin.Mvcc.ListOldestLocksAsync(1).WaitAsync(timeout)
        );
        await Assert.ThrowsAsync<DeadlineExceededException>(() =>
            admin.Mvcc.FindAsync(1).ToListAsync().AsTask().WaitAsync(timeout)
        );
    }

    /// <summary>
    /// In API mode v1, the search starts at the empty key. A retry must not take this key for the end of the last
    /// region.
    /// </summary>
    [Theory]
    [InlineData(APIVersion.V1)]
    [InlineData(APIVersion.V2)]
    public async Task Version_search_retries_a_region_until_it_responds(APIVersion mode)
    {
        var cluster = new FakeCluster(mode);
        var admin = await ConnectAsync(new TikvClientOptions(), cluster);
        var key = new TxnKeySpace(mode, KeyspaceId.Default).ToRequestKey("k".B());
        cluster.OnKv = (_, request, _, _) =>
            Task.FromResult<IRegionResponse?>(
                cluster.KvRequests.Count == 1
                    ? FakeCluster.Failed(request, RegionErrors.NotLeader(1, null))
                    : new MvccGetByStartTsResponse { Key = key, Info = new MvccInfo() }
            );
        Assert.Equal("k", Assert.Single(await admin.Mvcc.FindAsync(1).ToListAsync()).Key.S());
    }

    private void Exists(Func<CreateKeyspaceResponse> after) =>
        _cluster.OnPd = async (_, request, _) =>
        {
            await Task.Yield();
            if (request is not CreateKeyspaceRequest)
                return null;
            return Asked<CreateKeyspaceRequest>().Count() == 1
                ? after()
                : new CreateKeyspaceResponse { Header = Header(ErrorType.DuplicatedEntry, "k is there") };
        };

    private IEnumerable<T> Asked<T>()
        where T : IPdRequest => _cluster.PdRequests.Select(r => r.Request).OfType<T>();

    private static ResponseHeader Header(ErrorType type = ErrorType.Ok, string message = "") =>
        new()
        {
            ClusterId = FakeCluster.Id,
            Error = type == ErrorType.Ok ? null : new Error { Type = type, Message = message },
        };

    private async Task<AdminApi> ConnectAsync(TikvClientOptions? options = null, FakeCluster? cluster = null) =>
        (await (cluster ?? _cluster).ConnectAsync(options ?? new TikvClientOptions())).Admin;
}
