using Google.Protobuf;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions;
using TiKvActors.Storage;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Actors.Tests.Gateway;

/// <summary>Tests the gateway on one node: nothing here depends on replication.</summary>
[Collection<OneNode>]
public sealed class GatewayTests(OneNode shared)
{
    private readonly TestCluster _cluster = shared.Cluster;
    private readonly string _prefix = shared.NewPrefix();

    private TestClient Client => _cluster.Client;

    [Fact]
    public async Task Routed_request_counts_once_against_the_request_limit()
    {
        await using var cluster = await TestCluster.StartAsync(1, "tikv.internal.gateway.max-requests = 1");
        await Eventually.NotNullAsync(
            async () => (await cluster.Client.RegionsAsync()).Find(r => r.Leader is { Id: not 0 }),
            "PD knows the leader"
        );
        for (var i = 0; i < 3; i++)
        {
            var put = await cluster.Client.AskAsync<RawPutResponse>(
                new RawPutRequest { Key = Key("a"), Value = ByteString.CopyFromUtf8("1") }
            );
            Assert.Null(put!.RegionError);
        }
    }

    /// <summary>Uses API V1, because V2 has only one column family for raw rows.</summary>
    [Fact]
    public async Task Compare_and_swap_reads_the_column_family_that_it_writes()
    {
        await using var cluster = await TestCluster.StartAsync(1, "tikv.pd.api-version = v1");
        var key = ByteString.CopyFromUtf8("k");
        await AskAsync<RawPutResponse>(new RawPutRequest { Key = key, Value = ByteString.CopyFromUtf8("default") });
        Assert.Null(await Swap(null, "1"));
        Assert.Equal("1", await Swap("1", "2"));
        Assert.Equal(
            "2",
            (await AskAsync<RawGetResponse>(new RawGetRequest { Key = key, Cf = "lock" })).Value.ToStringUtf8()
        );
        Assert.Equal("default", (await AskAsync<RawGetResponse>(new RawGetRequest { Key = key })).Value.ToStringUtf8());

        async Task<string?> Swap(string? expected, string value)
        {
            var response = await AskAsync<RawCASResponse>(
                new RawCASRequest
                {
                    Key = key,
                    Cf = "lock",
                    PreviousNotExist = expected is null,
                    PreviousValue = ByteString.CopyFromUtf8(expected ?? ""),
                    Value = ByteString.CopyFromUtf8(value),
                }
            );
            Assert.Equal("", response.Error);
            Assert.True(response.Succeed);
            return response.PreviousNotExist ? null : response.PreviousValue.ToStringUtf8();
        }

        async Task<T> AskAsync<T>(IRegionRequest request)
            where T : class, IRegionResponse
        {
            request.Context = new Context { ApiVersion = APIVersion.V1 };
            var response = await cluster.Client.AskAsync<T>(cluster.Node(1), request);
            Assert.Null(response!.RegionError);
            return response;
        }
    }

    [Fact]
    public async Task Deletion_of_an_empty_range_succeeds_where_a_region_begins()
    {
        await Client.SplitAsync(Own("m"));
        var bound = Key("m");
        var response = await Client.AskAsync<RawDeleteRangeResponse>(
            new RawDeleteRangeRequest { StartKey = bound, EndKey = bound }
        );
        Assert.Equal(new RawDeleteRangeResponse(), response);
    }

    [Fact]
    public async Task Batch_put_of_an_old_client_keeps_its_TTL()
    {
#pragma warning disable CS0612 // What old clients set.
        await Client.SendAsync<RawBatchPutResponse>(() =>
            new RawBatchPutRequest { Pairs = { Pair("a"), Pair("b") }, Ttl = 1000 }
        );
#pragma warning restore CS0612
        foreach (var key in new[] { "a", "b" })
            Assert.InRange(
                (await Client.SendAsync<RawGetKeyTTLResponse>(() => new RawGetKeyTTLRequest { Key = Key(key) })).Ttl,
                900ul,
                1000ul
            );

        KvPair Pair(string key) => new() { Key = Key(key), Value = ByteString.CopyFromUtf8(key) };
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Batch_get_over_the_response_limit_returns_what_fits_and_names_the_remaining_keys(bool split)
    {
        if (split)
            await Client.SplitAsync(Own("k06"));
        var keys = await FillAsync(30);
        // The last value is smaller than the error that replaces it if it does not fit. To make space for that error,
        // earlier values are replaced by errors.
        await Client.PutAsync(Own("z"), "1");
        var found = new HashSet<ByteString>();
        var left = keys.Append(Key("z")).ToList();
        while (left.Count > 0)
        {
            var response = (
                await Client.AskAsync<RawBatchGetResponse>(_cluster.Node(1), new RawBatchGetRequest { Keys = { left } })
            )!;
            Assert.Null(response.RegionError);
            Assert.True(
                response.CalculateSize() <= RequestScope.DefaultMaxResponseBytes,
                $"{response.CalculateSize()} bytes"
            );
            Assert.Equal(left.ToHashSet(), response.Pairs.Select(p => p.Key).ToHashSet());
            Assert.All(response.Pairs, p => Assert.True(p.Error is null || p.Error.Retryable.Length > 0, $"{p.Error}"));
            var fitted = response.Pairs.Where(p => p.Error is null).Select(p => p.Key).ToList();
            Assert.NotEmpty(fitted);
            found.UnionWith(fitted);
            left.RemoveAll(found.Contains);
        }

        Assert.Equal(31, found.Count);
    }

    [Theory]
    [InlineData(false, 3, 10_000)]
    [InlineData(true, 3, 10_000)]
    // Four rows of this size fill the response, so the key at which the scan resumes would not fit.
    [InlineData(false, 2996, 21_600)]
    [InlineData(true, 2996, 21_600)]
    public async Task Scan_over_regions_stops_at_the_response_limit_with_a_key_to_resume_from(
        bool reverse,
        int keyBytes,
        int valueBytes
    )
    {
        await Client.SplitAsync(Own("k06"));
        await Client.SplitAsync(Own("k15"));
        var keys = await FillAsync(30, keyBytes, valueBytes);
        var names = new List<ByteString>();
        var (start, end) = reverse ? (Key("l"), Key("k")) : (Key("k"), Key("l"));
        while (!start.IsEmpty)
        {
            var page = (
                await Client.AskAsync<RawScanResponse>(
                    _cluster.Node(1),
                    new RawScanRequest
                    {
                        StartKey = start,
                        EndKey = end,
                        Limit = 100,
                        Reverse = reverse,
                    }
                )
            )!;
            Assert.Null(page.RegionError);
            Assert.True(page.CalculateSize() <= RequestScope.DefaultMaxResponseBytes, $"{page.CalculateSize()} bytes");
            Assert.All(page.Kvs, p => Assert.Null(p.Error));
            names.AddRange(page.Kvs.Select(p => p.Key));
            start = page.ResumeKey;
        }

        if (reverse)
            names.Reverse();
        Assert.Equal(keys, names);
    }

    [Fact]
    public async Task Corrupt_value_is_reported_in_a_field_that_clients_read()
    {
        var data = _cluster.Node(1).Tikv.Engines!.Data;
        using (var batch = data.NewBatch())
        {
            // The value is corrupt, because it ends with invalid flags.
            batch.Put(ColumnFamily.Default, TestClient.RegionKey(Own("bad")).Span, [0xFF]);
            data.Write(batch);
        }

        var peers = _cluster.Node(1).Tikv.Store!.Router.Peers.ToHashSet();
        var key = Key("bad");
        var start = Key("a");
        var end = Key("z");
        Told(await Client.SendAsync<RawGetResponse>(() => new RawGetRequest { Key = key }), r => r.Error);
        Told(await Client.SendAsync<RawGetKeyTTLResponse>(() => new RawGetKeyTTLRequest { Key = key }), r => r.Error);
        Told(
            await Client.SendAsync<RawCASResponse>(() => new RawCASRequest { Key = key, PreviousNotExist = true }),
            r => r.Error
        );
        // TiKV's clients ignore an error in a raw pair.
        var range = new Protocol.Kvrpcpb.KeyRange { StartKey = start, EndKey = end };
        await ToldByRegionErrorAsync(new RawBatchGetRequest { Keys = { key } });
        await ToldByRegionErrorAsync(
            new RawScanRequest
            {
                StartKey = start,
                EndKey = end,
                Limit = 9,
            }
        );
        await ToldByRegionErrorAsync(new RawBatchScanRequest { Ranges = { range }, EachLimit = 9 });
        Told(await Client.SendAsync<RawChecksumResponse>(() => new RawChecksumRequest { Ranges = { range } }), r =>
            r.Error
        );
        // The failed compare-and-swap does not block later writes of the key.
        await Client.PutAsync(Own("bad"), "good");
        Assert.Equal("good", await Client.GetAsync(Own("bad")));
        // The row is the same on every store, so a peer that stopped because of it could not be replaced by another
        // one.
        Assert.Superset(peers, _cluster.Node(1).Tikv.Store!.Router.Peers.ToHashSet());

        async Task ToldByRegionErrorAsync(IRegionRequest request)
        {
            var response = await Client.AskLeaderAsync(await _cluster.LeaderOfAsync(Own("bad")), request);
            Assert.Contains("could not be read", response.RegionError.Message);
            Assert.Empty(((IPairsResponse)response).Rows);
        }

        static void Told<T>(T response, Func<T, string> text)
            where T : IRegionResponse
        {
            Assert.Null(response.RegionError);
            Assert.Contains("could not be read", text(response));
        }
    }

    [Fact]
    public async Task Transactional_reads_without_a_context_are_routed_by_their_keys()
    {
        var boundary = TxnKey(5);
        await Eventually.TrueAsync(
            async () =>
            {
                if (
                    (await Client.RegionsAsync()).Exists(r =>
                        r.Region_.StartKey.Equals(RegionKeys.FromTxnKey(boundary))
                    )
                )
                    return true;
                await Client.AskAsync<SplitRegionResponse>(new SplitRegionRequest { SplitKeys = { boundary } });
                return false;
            },
            "a region begins at the border"
        );
        using (var batch = _cluster.Node(1).Tikv.Engines!.Data.NewBatch())
        {
            for (byte i = 0; i < 10; i++)
            {
                var write = new WriteRecord
                {
                    Kind = WriteKind.Put,
                    StartTs = 10,
                    ShortValue = ByteString.CopyFrom(i),
                };
                batch.Put(
                    ColumnFamily.Write,
                    MvccKeys.Versioned(RegionKeys.FromTxnKey(TxnKey(i)).Span, 11),
                    write.Encode()
                );
            }

            _cluster.Node(1).Tikv.Engines!.Data.Write(batch);
        }

        ByteString[] keys = [.. Enumerable.Range(0, 10).Select(i => TxnKey((byte)i))];
        var one = await AskAsync<GetResponse>(new GetRequest { Key = keys[7], Version = 20 });
        Assert.Equal(ByteString.CopyFrom(7), one.Value);
        var many = await AskAsync<BatchGetResponse>(new BatchGetRequest { Keys = { keys }, Version = 20 });
        Assert.Equal(keys, many.Pairs.Select(p => p.Key));
        var scan = new ScanRequest
        {
            StartKey = keys[1],
            EndKey = ByteString.CopyFromUtf8("x\0\0\u0001"),
            Version = 20,
            Limit = 8,
        };
        Assert.Equal(keys[1..9], (await AskAsync<ScanResponse>(scan)).Pairs.Select(p => p.Key));

        async Task<T> AskAsync<T>(IRegionRequest request)
            where T : class, IRegionResponse
        {
            var response = await Client.AskAsync<T>(_cluster.Node(1), request);
            Assert.Null(response!.RegionError);
            return response;
        }
    }

    private string Own(string key) => _prefix + key;

    private ByteString Key(string key) => TestClient.Key(Own(key));

    private static ByteString TxnKey(byte key) => ByteString.CopyFrom((byte)'x', 0, 0, 0, key);

    private async Task<List<ByteString>> FillAsync(int count, int keyBytes = 3, int valueBytes = 10_000)
    {
        var keys = Enumerable
            .Range(0, count)
            .Select(i => TestClient.Key(Own($"k{i:00}").PadRight(keyBytes, '.')))
            .ToList();
        await Client.SendAsync<RawBatchPutResponse>(() =>
            new RawBatchPutRequest
            {
                Pairs = { keys.Select(k => new KvPair { Key = k, Value = ByteString.CopyFrom(new byte[valueBytes]) }) },
            }
        );
        return keys;
    }
}
