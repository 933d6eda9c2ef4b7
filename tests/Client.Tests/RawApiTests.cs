using TiKvActors.Client.Transport;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Client.Tests;

/// <summary>Tests calls without failures, and the arguments that they refuse.</summary>
public class RawApiTests
{
    public static TheoryData<APIVersion> Modes => [APIVersion.V1, APIVersion.V1Ttl, APIVersion.V2];

    [Theory, MemberData(nameof(Modes))]
    public async Task Puts_gets_and_deletes(APIVersion mode)
    {
        await using var tikv = await new FakeCluster(mode).ConnectAsync();
        var client = tikv.Raw;
        Assert.Equal(mode, tikv.Admin.ApiVersion);
        Assert.Null(await client.GetAsync("k".B()));
        await client.PutAsync("k".B(), "v".B());
        Assert.Equal("v", (await client.GetAsync("k".B())).S());
        await client.PutAsync("empty".B(), default);
        Assert.Equal("", (await client.GetAsync("empty".B())).S());
        await client.DeleteAsync("k".B());
        Assert.Null(await client.GetAsync("k".B()));
    }

    [Fact]
    public async Task Keys_carry_their_keyspace_under_v2()
    {
        var cluster = new FakeCluster();
        await using var tikv = await cluster.ConnectAsync();
        var client = tikv.Raw;
        await client.PutAsync("abc".B(), "v".B());
        var put = Assert.IsType<RawPutRequest>(Assert.Single(cluster.KvRequests).Request);
        Assert.Equal("72000000616263", Convert.ToHexString(put.Key.Span));
        Assert.Equal(0u, put.Context.KeyspaceId);
    }

    [Fact]
    public async Task A_ttl_is_rounded_up_to_seconds()
    {
        var cluster = new FakeCluster();
        await using var tikv = await cluster.ConnectAsync();
        var client = tikv.Raw;
        await client.PutAsync("k".B(), "v".B(), TimeSpan.FromMilliseconds(1001));
        Assert.Equal(2ul, Assert.IsType<RawPutRequest>(Assert.Single(cluster.KvRequests).Request).Ttl);
        cluster.OnKv = (_, request, _, _) =>
            Task.FromResult<IRegionResponse?>(
                request is RawGetKeyTTLRequest ? new RawGetKeyTTLResponse { Ttl = 7 } : null
            );
        Assert.Equal(new RawTtl(TimeSpan.FromSeconds(7)), await client.GetTtlAsync("k".B()));
        cluster.OnKv = null;
        Assert.Equal(new RawTtl(null), await client.GetTtlAsync("k".B()));
        Assert.Null(await client.GetTtlAsync("absent".B()));
    }

    [Theory]
    [InlineData(null)]
    [InlineData(TikvApiVersion.V1)]
    [InlineData(TikvApiVersion.V1Ttl)]
    public async Task TiKV_is_asked_for_a_ttl_only_in_a_mode_that_has_them(TikvApiVersion? mode)
    {
        var cluster = new FakeCluster(APIVersion.V1Ttl);
        cluster.OnPd = (address, request, _) =>
            request switch
            {
                GetClusterIdentityRequest => throw new NodeUnreachableException(address, "unknown service")
                {
                    Status = Grpc.Core.StatusCode.Unimplemented,
                },
                GetMembersRequest => Task.FromResult<IPdResponse?>(
                    new GetMembersResponse { Header = new() { ClusterId = FakeCluster.Id } }
                ),
                _ => Task.FromResult<IPdResponse?>(null),
            };
        await using var tikv = cluster.NewClient(new TikvClientOptions { ApiVersion = mode });

        if (mode == TikvApiVersion.V1Ttl)
        {
            Assert.Null(await tikv.Raw.GetTtlAsync("k".B()));
            Assert.Equal(APIVersion.V1, Assert.Single(cluster.KvRequests).Request.Context.ApiVersion);
        }
        else
        {
            await Assert.ThrowsAsync<InvalidRequestException>(() => tikv.Raw.GetTtlAsync("k".B()));
            Assert.Empty(cluster.KvRequests);
        }
    }

    [Fact]
    public async Task Compares_and_swaps()
    {
        await using var tikv = await new FakeCluster().ConnectAsync();
        var client = tikv.Raw;
        byte[]? absent = await client.GetAsync("k".B());
        Assert.Equal(new RawCasResult(true, null), await client.CompareAndSwapAsync("k".B(), absent, "1".B()));
        var failed = await client.CompareAndSwapAsync("k".B(), null, "2".B());
        Assert.Equal((false, "1"), (failed.Swapped, failed.Previous.S()));
        var swapped = await client.CompareAndSwapAsync("k".B(), "1".B(), "3".B());
        Assert.Equal((true, "1"), (swapped.Swapped, swapped.Previous.S()));
        Assert.Equal("3", (await client.GetAsync("k".B())).S());
    }

    [Fact]
    public async Task Pairs_of_a_batch_may_have_their_own_ttls()
    {
        var cluster = new FakeCluster();
        await using var tikv = await cluster.ConnectAsync();
        var client = tikv.Raw;
        RawKeyValue[] pairs = [new("a".B(), "1".B(), TimeSpan.FromSeconds(1.5)), new("b".B(), "2".B())];
        await client.BatchPutAsync(pairs);
        await client.BatchPutAsync(pairs, TimeSpan.FromSeconds(9));
        await client.BatchPutAsync(pairs[1..], TimeSpan.FromSeconds(9));
        await client.BatchPutAsync(pairs[1..]);
        Assert.Equal(
            [
                [2, 0],
                [2, 9],
                [9],
                [],
            ],
            cluster
                .KvRequests.Select(r => Assert.IsType<RawBatchPutRequest>(r.Request).Ttls.ToArray())
                .ToArray<ulong[]>()
        );
        await Assert.ThrowsAsync<InvalidRequestException>(() =>
            client.BatchPutAsync([new("a".B(), "1".B(), TimeSpan.Zero)])
        );
    }

    [Fact]
    public async Task Batches_are_split_by_region()
    {
        var cluster = new FakeCluster();
        foreach (var key in new[] { "d", "h", "m" })
            cluster.Split(key);
        await using var tikv = await cluster.ConnectAsync();
        var client = tikv.Raw;
        var keys = "abcdefghijklmnop".Select(c => c.ToString()).ToList();
        await client.BatchPutAsync([.. keys.Select(k => new RawKeyValue(k.B(), ("v" + k).B()))]);
        Assert.Equal(4, cluster.KvRequests.Count);
        var values = await client.BatchGetAsync([.. keys.Append("z").Select(k => (TikvBytes)k.B())]);
        Assert.Equal(keys.Select(k => (string?)("v" + k)).Append(null), values.Select(v => v.S()));
        await client.BatchDeleteAsync([.. keys.Take(8).Select(k => (TikvBytes)k.B())]);
        Assert.Equal(8, (await client.ScanAsync(default, default).ToListAsync()).Count);
    }

    [Fact]
    public async Task Batches_are_split_by_count_and_size()
    {
        var cluster = new FakeCluster();
        await using var tikv = await cluster.ConnectAsync(o => o with { MaxBatchRequests = 10, MaxBatchBytes = 1000 });
        var client = tikv.Raw;
        await client.BatchPutAsync([.. Enumerable.Range(0, 25).Select(i => new RawKeyValue($"k{i:00}".B(), "v".B()))]);
        Assert.Equal([5, 10, 10], cluster.KvRequests.Select(r => ((RawBatchPutRequest)r.Request).Pairs.Count).Order());
        cluster.KvRequests.Clear();
        await client.BatchPutAsync([
            .. Enumerable.Range(0, 3).Select(i => new RawKeyValue($"k{i:00}".B(), new byte[600])),
        ]);
        Assert.Equal(3, cluster.KvRequests.Count);
    }

    [Fact]
    public async Task Last_value_of_a_key_that_occurs_twice_in_a_batch_wins()
    {
        await using var tikv = await new FakeCluster().ConnectAsync();
        var client = tikv.Raw;
        await client.BatchPutAsync([new("k".B(), "1".B()), new("k".B(), "2".B())]);
        Assert.Equal(["2", "2"], (await client.BatchGetAsync(["k".B(), "k".B()])).Select(v => v.S()));
    }

    [Fact]
    public async Task Batch_get_is_split_when_its_response_would_be_too_large()
    {
        var cluster = new FakeCluster { MaxPairs = 1 };
        await using var tikv = await cluster.ConnectAsync();
        var client = tikv.Raw;
        await client.BatchPutAsync([.. "abc".Select(c => new RawKeyValue(c.ToString().B(), "v".B()))]);
        var before = cluster.KvRequests.Count;
        Assert.All(await client.BatchGetAsync(["a".B(), "b".B(), "c".B()]), Assert.NotNull);
        Assert.Equal(4, cluster.KvRequests.Count - before);
    }

    [Fact]
    public async Task Range_deletes_and_checksums_span_regions()
    {
        var cluster = new FakeCluster();
        await using var tikv = await cluster.ConnectAsync();
        var client = tikv.Raw;
        await client.BatchPutAsync([.. "abcdefgh".Select(c => new RawKeyValue(c.ToString().B(), "v".B()))]);
        var whole = await client.ChecksumAsync(default, default);
        Assert.Equal(8ul, whole.TotalKeys);
        cluster.Split("d");
        cluster.Split("f");
        Assert.Equal(whole, await client.ChecksumAsync(default, default));
        await client.DeleteRangeAsync("c".B(), "g".B());
        Assert.Equal(
            ["a", "b", "g", "h"],
            await client.ScanAsync(default, default).Select(p => p.Key.S()).ToListAsync()
        );
        await client.DeleteRangeAsync("g".B(), "g".B());
        await client.DeleteRangeAsync("b".B(), default);
        Assert.Equal(["a"], await client.ScanAsync(default, default).Select(p => p.Key.S()).ToListAsync());
    }

    [Fact]
    public async Task Batch_scan_returns_the_pairs_of_each_range_separately()
    {
        var cluster = new FakeCluster();
        await using var tikv = await cluster.ConnectAsync();
        var client = tikv.Raw;
        await client.BatchPutAsync([.. "abcdefgh".Select(c => new RawKeyValue(c.ToString().B(), "v".B()))]);
        cluster.Split("d");
        var results = await client.BatchScanAsync(
            [new("a".B(), "f".B()), new("c".B(), default), new("x".B(), default)],
            4,
            new ScanOptions { KeysOnly = true }
        );
        Assert.Equal(["abcd", "cdef", ""], results.Select(pairs => string.Concat(pairs.Select(p => p.Key.S()))));
        Assert.All(results.SelectMany(r => r), p => Assert.Empty(p.Value));
    }

    [Fact]
    public async Task Invalid_argument_is_refused_with_the_limit_before_anything_is_sent()
    {
        var cluster = new FakeCluster();
        await using var tikv = await cluster.ConnectAsync();
        var client = tikv.Raw;
        var longKey = new byte[8193];
        var bigValue = new byte[8 * 1024 * 1024];
        ReadOnlyMemory<byte> k = "k".B();
        await Refused("the key is empty", () => client.GetAsync(default));
        await Refused("8193 bytes, the limit is 8192", () => client.GetAsync(longKey));
        await Refused("the key is empty", () => client.PutAsync(default, k));
        await Refused("8388609 bytes, the limit is 8388608", () => client.PutAsync(k, bigValue));
        await Refused("TTL of -5 s", () => client.PutAsync(k, k, TimeSpan.FromSeconds(-5)));
        await Refused("TTL of 0 s", () => client.PutAsync(k, k, TimeSpan.Zero));
        await Refused("8193", () => client.DeleteAsync(longKey));
        await Refused("8193", () => client.BatchGetAsync([k, longKey]));
        await Refused("8388609", () => client.BatchPutAsync([new(k, k), new(k, bigValue)]));
        await Refused("TTL of -1 s", () => client.BatchPutAsync([new(k, k)], TimeSpan.FromSeconds(-1)));
        await Refused("the key is empty", () => client.BatchDeleteAsync([k, default]));
        await Refused("8388609", () => client.CompareAndSwapAsync(k, null, bigValue));
        await Refused("8388609", () => client.CompareAndSwapAsync(k, bigValue, k));
        await Refused("8193", () => client.GetTtlAsync(longKey));
        await Refused("start \"b\" is greater than end \"a\"", () => client.DeleteRangeAsync("b".B(), "a".B()));
        await Refused("start \"b\" is greater than end \"a\"", () => client.ChecksumAsync("b".B(), "a".B()));
        await Refused("start \"b\" is greater than end \"a\"", async () =>
            await client.ScanAsync("b".B(), "a".B()).ToListAsync()
        );
        await Refused("scan limit 0", async () =>
            await client.ScanAsync(default, default, new ScanOptions { Limit = 0 }).ToListAsync()
        );
        await Refused("scan limit -1", () => client.BatchScanAsync([new(default, default)], -1));
        Assert.Empty(cluster.KvRequests);

        async Task Refused(string says, Func<Task> call) =>
            Assert.Contains(says, (await Assert.ThrowsAsync<InvalidRequestException>(call)).Message);
    }

    [Fact]
    public async Task The_longest_key_and_the_largest_entry_are_accepted()
    {
        await using var tikv = await new FakeCluster().ConnectAsync();
        var client = tikv.Raw;
        var key = new byte[8192];
        await client.PutAsync(key, new byte[8 * 1024 * 1024 - 8192]);
        Assert.Equal(8 * 1024 * 1024 - 8192, (await client.GetAsync(key))!.Length);
    }

    [Fact]
    public async Task Closing_closes_the_transport()
    {
        var cluster = new FakeCluster();
        await (await cluster.ConnectAsync()).DisposeAsync();
        Assert.True(cluster.IsDisposed);
    }
}
