using System.Text;
using System.Threading.Channels;
using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Actors.Tests.Requests;

/// <summary>Sends raw requests by actor messages to a cluster of three nodes.</summary>
[Collection<ThreeNodes>]
public sealed class RequestTests(ThreeNodes shared)
{
    private readonly TestCluster _cluster = shared.Cluster;
    private readonly string _prefix = shared.NewPrefix();

    private TestClient Client => _cluster.Client;

    [Fact]
    public async Task Error_of_an_invalid_request_names_the_input_and_the_limit()
    {
        Assert.Contains("empty", (await Ask<RawPutResponse>(new RawPutRequest { Key = TestClient.Key("") })).Error);
        Assert.Contains(
            "8192",
            (await Ask<RawPutResponse>(new RawPutRequest { Key = TestClient.Key(new string('k', 8193)) })).Error
        );
        var large = await Ask<RawPutResponse>(
            new RawPutRequest { Key = Key("k"), Value = ByteString.CopyFrom(new byte[8 << 20]) }
        );
        Assert.Contains($"{(8 << 20) + Own("k").Length}", large.Error);
        Assert.Contains("8388608", large.Error);
        Assert.Contains(
            "invalid key mode",
            (await Ask<RawGetResponse>(new RawGetRequest { Key = ByteString.CopyFromUtf8("k") })).Error
        );
        Assert.Contains(
            "nosuch",
            (await Ask<RawGetResponse>(new RawGetRequest { Key = Key("k"), Cf = "nosuch" })).Error
        );
        Assert.Contains(
            "inverted range",
            (
                await Ask<RawDeleteRangeResponse>(new RawDeleteRangeRequest { StartKey = Key("b"), EndKey = Key("a") })
            ).Error
        );
        var scan = new RawScanRequest
        {
            StartKey = Key("b"),
            EndKey = Key("c"),
            Limit = uint.MaxValue,
        };
        Assert.Contains("limit 4294967295", (await Ask<RawScanResponse>(scan)).Kvs[0].Error.Abort);
        Assert.Contains(
            "100 years",
            (await Ask<RawPutResponse>(new RawPutRequest { Key = Key("k"), Ttl = ulong.MaxValue })).Error
        );
        Assert.Contains(
            "3 TTLs for 2 pairs",
            (
                await Ask<RawBatchPutResponse>(
                    new RawBatchPutRequest
                    {
                        Pairs =
                        {
                            new KvPair { Key = Key("a") },
                            new KvPair { Key = Key("b") },
                        },
                        Ttls = { 1, 2, 3 },
                    }
                )
            ).Error
        );
        var v3 = new RawGetRequest
        {
            Key = Key("k"),
            Context = new Context { ApiVersion = APIVersion.V3 },
        };
        Assert.Contains("API mode v3", (await Client.AskAsync<RawGetResponse>(_cluster.Node(1), v3))!.Error);
        var foreign = new RawGetRequest
        {
            Key = Key("k"),
            Context = new Context { ApiVersion = APIVersion.V2, ClusterId = 1 },
        };
        Assert.Contains(
            "mismatch cluster id",
            (await Client.AskAsync<RawGetResponse>(_cluster.Node(1), foreign))!.Error
        );
        foreign.Context.RegionId = 1;
        Assert.NotNull((await Client.AskAsync<RawGetResponse>(_cluster.Node(1), foreign))!.RegionError.StoreNotMatch);
    }

    [Fact]
    public async Task Request_with_a_wrong_context_gets_the_matching_region_error()
    {
        var leader = await _cluster.LeaderOfAsync(Own("a"));
        var right = leader.Status.NewContext(APIVersion.V2);
        var follower = leader.Status.Region.Peers.First(p => p.Id != leader.Status.Self.Id);
        var followerNode = _cluster.Nodes.First(n => n.StoreId == follower.StoreId);

        Assert.Null((await Try(leader.Node, _ => { })).RegionError);
        Assert.Equal(
            RegionErrorKind.RegionNotFound,
            (await Try(leader.Node, c => c.RegionId = 99999)).RegionError.Kind()
        );
        Assert.Equal(
            RegionErrorKind.StoreNotMatch,
            (await Try(leader.Node, c => c.Peer = follower)).RegionError.Kind()
        );
        Assert.Equal(
            RegionErrorKind.MismatchPeerId,
            (
                await Try(leader.Node, c => c.Peer = new Peer { Id = 7777, StoreId = leader.Node.StoreId })
            ).RegionError.Kind()
        );
        Assert.Equal(
            leader.Status.Self.Id,
            (await Try(followerNode, c => c.Peer = follower)).RegionError.NotLeader.Leader.Id
        );
        Assert.Equal(
            RegionErrorKind.EpochNotMatch,
            (
                await Try(leader.Node, c => c.RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 99 })
            ).RegionError.Kind()
        );

        async Task<RawPutResponse> Try(TestNode node, Action<Context> change)
        {
            var context = right.Clone();
            change(context);
            return (
                await Client.AskAsync<RawPutResponse>(
                    node,
                    new RawPutRequest
                    {
                        Context = context,
                        Key = Key("a"),
                        Value = ByteString.CopyFromUtf8("1"),
                    }
                )
            )!;
        }
    }

    [Fact]
    public async Task Batches_scans_and_range_deletes_span_regions()
    {
        await Client.SplitAsync(Own("m"));
        var keys = "abcdefghijklmnopqrstuvwxyz".Select(c => $"{c}").ToList();
        await Client.SendAsync<RawBatchPutResponse>(() =>
            new RawBatchPutRequest
            {
                Pairs = { keys.Select(k => new KvPair { Key = Key(k), Value = ByteString.CopyFromUtf8(k + k) }) },
            }
        );

        var gets = await Client.SendAsync<RawBatchGetResponse>(() =>
            new RawBatchGetRequest { Keys = { keys.Append("nothing").Select(Key) } }
        );
        Assert.Equal(keys.Select(k => k + k), gets.Pairs.Select(p => p.Value.ToStringUtf8()).Order());

        var scan = await Client.SendAsync<RawScanResponse>(() =>
            new RawScanRequest
            {
                StartKey = Key("k"),
                EndKey = Key("p"),
                Limit = 100,
            }
        );
        Assert.Equal(["k", "l", "m", "n", "o"], Names(scan));
        var reverse = await Client.SendAsync<RawScanResponse>(() =>
            new RawScanRequest
            {
                StartKey = Key("p"),
                EndKey = Key("k"),
                Limit = 4,
                Reverse = true,
                KeyOnly = true,
            }
        );
        Assert.Equal(["o", "n", "m", "l"], Names(reverse));
        Assert.All(reverse.Kvs, p => Assert.True(p.Value.IsEmpty));

        var all = new Protocol.Kvrpcpb.KeyRange { StartKey = Key("a"), EndKey = Key("zz") };
        var sum = await Client.SendAsync<RawChecksumResponse>(() => new RawChecksumRequest { Ranges = { all } });
        Assert.Equal(26ul, sum.TotalKvs);
        Assert.Equal((ulong)(26 * (4 + _prefix.Length + 1 + 2)), sum.TotalBytes);

        await Client.SendAsync<RawDeleteRangeResponse>(() =>
            new RawDeleteRangeRequest { StartKey = Key("c"), EndKey = Key("y") }
        );
        var left = await Client.SendAsync<RawScanResponse>(() =>
            new RawScanRequest
            {
                StartKey = Key("a"),
                EndKey = Key("zz"),
                Limit = 100,
            }
        );
        Assert.Equal(["a", "b", "y", "z"], Names(left));
        await Client.SendAsync<RawBatchDeleteResponse>(() =>
            new RawBatchDeleteRequest { Keys = { Key("a"), Key("z") } }
        );
        Assert.Null(await Client.GetAsync(Own("z")));
        Assert.Equal("bb", await Client.GetAsync(Own("b")));
        await _cluster.AllReplicasAreEqualAsync();
    }

    [Fact]
    public async Task Scan_that_exceeds_the_response_limit_returns_a_key_to_resume_from()
    {
        await Client.SendAsync<RawBatchPutResponse>(() =>
            new RawBatchPutRequest
            {
                Pairs =
                {
                    Enumerable
                        .Range(0, 30)
                        .Select(i => new KvPair
                        {
                            Key = Key($"k{i:00}"),
                            Value = ByteString.CopyFrom(new byte[10_000]),
                        }),
                },
            }
        );
        var names = new List<string>();
        var start = Key("k");
        var pages = 0;
        while (!start.IsEmpty)
        {
            var from = start;
            var page = (
                await Client.AskAsync<RawScanResponse>(
                    _cluster.Node(2),
                    new RawScanRequest
                    {
                        StartKey = from,
                        EndKey = Key("l"),
                        Limit = 100,
                    }
                )
            )!;
            Assert.Null(page.RegionError);
            Assert.True(page.CalculateSize() < 128_000);
            names.AddRange(Names(page));
            start = page.ResumeKey;
            pages++;
        }

        Assert.Equal(Enumerable.Range(0, 30).Select(i => $"k{i:00}"), names);
        Assert.True(pages >= 3);
        await Client.PutAsync(Own("large"), new string('x', 200_000));
        var get = await Client.AskAsync<RawGetResponse>(_cluster.Node(2), new RawGetRequest { Key = Key("large") });
        Assert.Contains("max_response_bytes", get!.Error);
        Assert.Equal(200_000, (await Client.GetAsync(Own("large")))!.Length);
    }

    [Fact]
    public async Task Batch_commands_are_each_answered_once_under_their_request_id()
    {
        var leader = await _cluster.LeaderOfAsync(Own("a"));
        var context = leader.Status.NewContext(APIVersion.V2);
        var batch = new BatchCommandsRequest();
        for (ulong id = 1; id <= 100; id++)
        {
            batch.RequestIds.Add(id);
            batch.Requests.Add(
                (id % 10) switch
                {
                    0 => BatchCommandsCases.ToRequest(new BatchCommandsEmptyRequest { TestId = id }),
                    // A request type that this binary does not know.
                    5 => new BatchCommandsRequest.Types.Request(),
                    // Field 34, a request for a raw coprocessor.
                    7 => BatchCommandsRequest.Types.Request.Parser.ParseFrom([0x92, 0x02, 0x00]),
                    _ => BatchCommandsCases.ToRequest(
                        new RawPutRequest
                        {
                            Context = context,
                            Key = Key($"b{id}"),
                            Value = ByteString.CopyFromUtf8("1"),
                        }
                    ),
                }
            );
        }

        var responses = Channel.CreateUnbounded<object>();
        var receiver = Client.System.ActorOf(Props.Create(() => new Collector(responses.Writer)));
        Client.Selection(leader.Node, "kv").Tell(batch, receiver);
        var answered = new List<ulong>();
        using var timeout = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        while (answered.Count < 100)
        {
            var response = Assert.IsType<BatchCommandsResponse>(await responses.Reader.ReadAsync(timeout.Token));
            Assert.Equal(response.RequestIds.Count, response.Responses.Count);
            for (var i = 0; i < response.RequestIds.Count; i++)
            {
                if (response.RequestIds[i] % 10 == 0)
                    Assert.Equal(response.RequestIds[i], response.Responses[i].Empty.TestId);
                else if (response.RequestIds[i] % 10 == 5)
                    Assert.Null(response.Responses[i].Message());
                else if (response.RequestIds[i] % 10 == 7)
                    Assert.Contains(
                        "Coprocessor is not supported",
                        response.Responses[i].ToByteString().ToString(Encoding.Latin1)
                    );
                else
                    Assert.Null(response.Responses[i].RawPut.RegionError);
            }

            answered.AddRange(response.RequestIds);
        }

        Assert.Equal(100, answered.Distinct().Count());
    }

    [Fact]
    public async Task Exactly_one_of_several_racing_swaps_on_the_same_value_succeeds()
    {
        for (var round = 0; round < 5; round++)
        {
            var before = round == 0 ? null : $"{round - 1}";
            var results = await Task.WhenAll(
                Enumerable.Range(0, 8).Select(_ => Client.CompareAndSwapAsync(Own("counter"), before, $"{round}"))
            );
            Assert.Equal(1, results.Count(r => r is true));
        }

        Assert.Equal("4", await Client.GetAsync(Own("counter")));
    }

    /// <summary>
    /// A read returns everything that was acknowledged before it began, even while the leader changes.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Reads_are_never_stale_while_the_leadership_moves()
    {
        await Client.PutAsync(Own("clock"), "0");
        var acknowledged = 0;
        using var stop = new CancellationTokenSource();
        var writer = Task.Run(async () =>
        {
            for (var i = 1; !stop.IsCancellationRequested; i++)
            {
                await Client.PutAsync(Own("clock"), $"{i}");
                Volatile.Write(ref acknowledged, i);
            }
        });
        var reads = 0;
        var readers = Enumerable
            .Range(0, 3)
            .Select(_ =>
                Task.Run(async () =>
                {
                    while (!stop.IsCancellationRequested)
                    {
                        var least = Volatile.Read(ref acknowledged);
                        var seen = int.Parse((await Client.GetAsync(Own("clock")))!);
                        Assert.True(seen >= least, $"read {seen} after {least} was acknowledged");
                        Interlocked.Increment(ref reads);
                    }
                })
            )
            .ToList();

        for (var i = 0; i < 4; i++)
        {
            var goal = Volatile.Read(ref reads) + 50;
            await Eventually.TrueAsync(
                () => Volatile.Read(ref reads) >= goal || readers.Exists(r => r.IsFaulted),
                "reads go on"
            );
            var before = await _cluster.LeaderOfAsync(Own("clock"));
            var after = await _cluster.MoveLeadershipAsync(Own("clock"));
            Assert.NotEqual(before.Status.Self.Id, after.Status.Self.Id);
            Assert.True(after.Status.Term > before.Status.Term);
        }

        await stop.CancelAsync();
        await writer;
        await Task.WhenAll(readers);
    }

    [Fact]
    public async Task Key_with_a_TTL_reports_it_and_disappears_from_all_reads_when_it_expires()
    {
        await Client.PutAsync(Own("short"), "1", ttl: 1);
        await Client.PutAsync(Own("long"), "2", ttl: 1000);
        await Client.PutAsync(Own("ever"), "3");
        var ttl = await Client.SendAsync<RawGetKeyTTLResponse>(() => new RawGetKeyTTLRequest { Key = Key("long") });
        Assert.InRange(ttl.Ttl, 900ul, 1000ul);
        Assert.Equal(
            0ul,
            (await Client.SendAsync<RawGetKeyTTLResponse>(() => new RawGetKeyTTLRequest { Key = Key("ever") })).Ttl
        );
        await Eventually.TrueAsync(async () => await Client.GetAsync(Own("short")) is null, "the key has expired");
        Assert.True(
            (
                await Client.SendAsync<RawGetKeyTTLResponse>(() => new RawGetKeyTTLRequest { Key = Key("short") })
            ).NotFound
        );
        var scan = await Client.SendAsync<RawScanResponse>(() =>
            new RawScanRequest
            {
                StartKey = Key("long"),
                EndKey = Key("zz"),
                Limit = 10,
            }
        );
        Assert.Equal(["long"], Names(scan));
        // An expired value counts as absent.
        Assert.Equal(true, await Client.CompareAndSwapAsync(Own("short"), null, "again"));
        Assert.Equal("again", await Client.GetAsync(Own("short")));
    }

    [Fact]
    public async Task Key_lives_at_least_as_long_as_its_TTL()
    {
        var sentAt = DateTimeOffset.UtcNow;
        await Client.PutAsync(Own("lease"), "1", ttl: 1);
        await Eventually.TrueAsync(async () => await Client.GetAsync(Own("lease")) is null, "the key has expired");
        Assert.InRange(DateTimeOffset.UtcNow - sentAt, TimeSpan.FromSeconds(1), TimeSpan.MaxValue);
    }

    private sealed class Collector(ChannelWriter<object> messages) : UntypedActor
    {
        protected override void OnReceive(object message) => messages.TryWrite(message);
    }

    private async Task<T> Ask<T>(IRegionRequest request)
        where T : class, IRegionResponse => (await Client.AskAsync<T>(request))!;

    private string Own(string key) => _prefix + key;

    private ByteString Key(string key) => TestClient.Key(Own(key));

    private List<string> Names(RawScanResponse scan) =>
        [.. scan.Kvs.Select(p => p.Key.ToStringUtf8()[Key("").Length..])];
}
