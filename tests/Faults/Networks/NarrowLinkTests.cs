using System.Diagnostics;
using System.Security.Cryptography;
using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Tikvpb;
using TiKvActors.Stress.Networks;
using Way = TiKvActors.Stress.Networks.TapNetwork.Way;

namespace TiKvActors.Faults.Networks;

/// <summary>Overloads links of 20 Mbit/s with writes to one region, while small writes go to another.</summary>
[Trait("Tier", "Full")]
public sealed class NarrowLinkTests(ITestOutputHelper print) : IAsyncDisposable
{
    private const int Megabits = 20;
    private const int LargeBytes = 6_000_000;

    private static readonly int[] _nodes = [0, 1, 2];

    private readonly TapNetwork _network = new(3);
    private ServerCluster _cluster = null!;
    private TikvClient _client = null!;

    /// <summary>Starts a node in each of three sites. Node 0 leads both regions, which thus share its links.</summary>
    private async Task StartAsync()
    {
        _cluster = new ServerCluster(3, print, _network)
        {
            HasManagement = true,
            Settings = "--set tikv.pd.schedulers=[] --set tikv.management.host=0.0.0.0",
        };
        await Task.WhenAll(_nodes.Select(node => _cluster.Launch(node, $"--site s{node}").ReadyAsync()));
        _client = await _cluster.ConnectAsync();
        await _client.Admin.PreSplitAsync(["m"], raw: true);
        var store = (await _client.Admin.Stores.ListAsync()).Single(s => s.Address == _cluster.StoreOf(0)).Id;
        foreach (var key in new[] { "large", "small" })
        {
            await Eventually.TrueAsync(
                async () =>
                {
                    var region = (await _client.Admin.Regions.GetByKeyAsync(System.Text.Encoding.UTF8.GetBytes(key)))!;
                    await _cluster.TryAsync("ctl", "region", "transfer-leader", $"{region.Region.Id}", $"{store}");
                    return region.Leader?.StoreId == store;
                },
                "node 0 leads"
            );
            await _client.Raw.PutAsync(key, new byte[300_000]);
        }
    }

    public async ValueTask DisposeAsync()
    {
        _network.Heal();
        if (_client is not null)
            await _client.DisposeAsync();
        await _cluster.DisposeAsync();
        await _network.DisposeAsync();
    }

    [Fact, NeedsNetwork]
    public async Task Large_put_succeeds_without_an_election()
    {
        await StartAsync();
        var narrow = new Way(Megabits: Megabits);
        _network.SetBoth(1, 2, narrow);
        var share = await OverloadAsync("one narrow follower", () => PutAsync(5, LargeBytes));
        Assert.True(share > 1, "the narrow follower has slowed its majority");
        _network.Heal();
        await Eventually.TrueAsync(
            async () => await SumAsync("tikv_raftstore_link_queued_bytes") == 0,
            "the follower has caught up"
        );

        Connect(firstHost: 1, narrow);
        await OverloadAsync("narrow links", () => PutAsync(1, LargeBytes));
        await OverloadAsync("forwarded by another node", PutAndGetThroughFollowerAsync);
        Connect(firstHost: 0, narrow);
        await OverloadAsync("a narrow client", () => PutAsync(1, LargeBytes));

        _network.Heal();
        foreach (var node in _nodes)
        {
            // A host's device has the name of its namespace.
            var on = _network.On(node + 1).Split(' ');
            Programs.Run([
                .. on,
                .. $"tc qdisc add dev {on[^1]} root tbf rate {Megabits}mbit burst 64kb latency 1s".Split(' '),
            ]);
        }

        // The leader's uplink carries the entry twice.
        await OverloadAsync("shared uplinks", () => PutAsync(1, LargeBytes));
    }

    [Fact, NeedsNetwork]
    public async Task Burst_between_sites_leaves_no_write_undetermined()
    {
        var distant = new Way(Delay: TimeSpan.FromMilliseconds(20), Megabits: Megabits);
        // TCP needs many seconds to adapt to a longer round trip, so the delay is there from the start.
        Connect(firstHost: 0, distant with { Megabits = 0 });
        Connect(firstHost: 1, distant);
        await StartAsync();
        await OverloadAsync("a fast client", () => PutAsync(200, 200_000));
        Connect(firstHost: 0, distant);
        await OverloadAsync("a narrow client", () => PutAsync(200, 200_000));
    }

    /// <param name="firstHost">0 includes the client's links.</param>
    private void Connect(int firstHost, Way way)
    {
        for (var one = firstHost; one < 3; one++)
        {
            for (var other = one + 1; other <= 3; other++)
                _network.SetBoth(one, other, way);
        }
    }

    /// <param name="load">Returns the bytes that it has transferred.</param>
    /// <returns>Their share of a link's rate.</returns>
    private async Task<double> OverloadAsync(string what, Func<Task<int>> load)
    {
        var before = await SumAsync("tikv_raftstore_elections_won_total");
        Assert.NotEqual(0, before);
        var logged = _nodes.Select(node => _cluster[node].Output.Length).ToList();
        var watch = Stopwatch.StartNew();
        var loading = load();
        var sampling = TimeSmallPutsAsync(until: loading);
        var bytes = await loading;
        var seconds = watch.Elapsed.TotalSeconds;
        var times = await sampling;
        var share = bytes / seconds / (Megabits * 125_000);
        print.WriteLine(
            $"{what}: {bytes / 1e6} MB in {seconds:0.0} s, {share:P0} of the link's rate; "
                + $"small puts: median {times[times.Count / 2]} ms, longest {times[^1]} ms"
        );

        Assert.Equal(before, await SumAsync("tikv_raftstore_elections_won_total"));
        Assert.NotEqual(0, bytes);
        // A small put that queued behind the load would wait for most of it, and a large entry takes 2.4 s.
        Assert.InRange(times[^1] / 1000.0, 0, Math.Max(2, seconds / 2));
        // This covers the meta group, which has no such metric.
        Assert.All(_nodes, node =>
            Assert.DoesNotContain("TKA309", _cluster[node].Output[logged[node]..], StringComparison.Ordinal)
        );
        return share;
    }

    /// <returns>Milliseconds, in ascending order.</returns>
    private async Task<List<long>> TimeSmallPutsAsync(Task until)
    {
        using var timer = new PeriodicTimer(TimeSpan.FromMilliseconds(50));
        var times = new List<long>();
        do
        {
            var watch = Stopwatch.StartNew();
            await _client.Raw.PutAsync("small", "value");
            times.Add(watch.ElapsedMilliseconds);
        } while (!until.IsCompleted && await timer.WaitForNextTickAsync());
        return [.. times.Order()];
    }

    /// <summary>Sends concurrent puts. They may be refused, but any other failure fails the test.</summary>
    private async Task<int> PutAsync(int count, int bytes)
    {
        var written = await Task.WhenAll(Enumerable.Range(0, count).Select(PutOneAsync));
        return written.Sum();

        async Task<int> PutOneAsync(int number)
        {
            try
            {
                await _client.Raw.PutAsync($"large{number}", RandomNumberGenerator.GetBytes(bytes));
                return bytes;
            }
            catch (ServerIsBusyException)
            {
                return 0;
            }
        }
    }

    /// <summary>Sends requests that name no region, so that the follower's gateway forwards them.</summary>
    private async Task<int> PutAndGetThroughFollowerAsync()
    {
        using var channel = ServerCluster.ChannelTo(_cluster.StoreOf(1));
        var follower = new Tikv.TikvClient(channel);
        var context = new Context { ApiVersion = APIVersion.V2, MaxResponseBytes = LargeBytes };
        var key = new RawKeySpace(APIVersion.V2, KeyspaceId.Default).ToRequestKey("large"u8);
        // A read refreshes the gateway's cache of regions, so that the value is forwarded only once.
        await follower.RawGetAsync(new RawGetRequest { Context = context, Key = key });
        var value = ByteString.CopyFrom(RandomNumberGenerator.GetBytes(4_000_000));
        var put = await follower.RawPutAsync(
            new RawPutRequest
            {
                Context = context,
                Key = key,
                Value = value,
            }
        );
        Assert.Equal(new RawPutResponse(), put);
        var get = await follower.RawGetAsync(new RawGetRequest { Context = context, Key = key });
        Assert.True(value.Equals(get.Value), $"{get.RegionError} {get.Error}");
        return 3 * value.Length;
    }

    private async Task<double> SumAsync(string metric)
    {
        var scrapes = await Task.WhenAll(
            _nodes.Select(node => Scrape.OfAsync($"http://{_cluster.ManagementOf(node)}"))
        );
        return scrapes.Sum(scrape => scrape.Sum(metric));
    }
}
