using System.Diagnostics;
using System.Net;
using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Cluster.Access;
using TiKvActors.Hosting.Tests.Services;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using static TiKvActors.Hosting.Tests.Guards.SecuredCluster;

namespace TiKvActors.Hosting.Tests.Guards;

/// <summary>One tenant attacks a node that has the memory of a 2 GiB container, while another one uses it.</summary>
[Trait("Tier", "Full")]
public sealed class HostileTenantTests(ITestOutputHelper print) : IAsyncLifetime
{
    private const int Connections = 4;

    private static readonly TimeSpan _attackTime = TimeSpan.FromSeconds(1.5);

    private SecuredCluster _cluster = null!;
    private TikvClient _victim = null!;

    public async ValueTask InitializeAsync()
    {
        var container = new Dictionary<string, string>
        {
            ["DOTNET_GCTotalPhysicalMemory"] = "0x80000000",
            // The container image sets this, too.
            ["DOTNET_GCgen0size"] = "4000000",
        };
        _cluster = await StartAsync("--stores 1", container);
        _victim = _cluster.Client("blog", "blog");
        await WorkBesideAsync("warm-up", Task.Delay(_attackTime));
    }

    public async ValueTask DisposeAsync() => await _cluster.DisposeAsync();

    [Fact]
    public async Task Tenant_has_no_failed_call_beside_the_worst_requests_of_another()
    {
        var shop = _cluster.Client("shop", "shop");
        await shop.Transactions.RunAsync(t => t.PutAsync(HostileRequests.RowKey, HostileRequests.EmptyRow));
        var raw = await _cluster.ContextAsync(Key('r', 1));
        var txn = await _cluster.ContextAsync(Key('x', 1));
        var attacks = new HostileRequests(raw, txn, shop.Admin.ClusterId).All().ToList();

        foreach (var group in attacks.GroupBy(attack => attack.Name))
            await WorkBesideAsync(group.Key, Task.WhenAll(group.Select(attack => RunAsync(attack))));
        await WorkBesideAsync("all together", Task.WhenAll(attacks.Select(attack => RunAsync(attack))));
    }

    [Fact]
    public async Task Tenant_reads_large_values_beside_the_unread_responses_of_another()
    {
        await _cluster.Client("shop", "shop").Raw.PutAsync("large", new byte[500_000]);
        await _victim.Raw.PutAsync("large", new byte[500_000]);
        var context = await _cluster.ContextAsync(Key('r', 1));
        context.MaxExecutionDurationMs = 2_000;
        var http = _cluster.Http("shop", Ports.Store);
        var unread = new List<HttpResponseMessage>();

        await WorkBesideAsync("unread responses", FillMemoryAsync());

        var values = await _victim.Raw.BatchGetAsync(Enumerable.Repeat("large", 16));
        Assert.All(values, value => Assert.Equal(500_000, value?.Length));
        // These 40 MB fit only after an eviction.
        var large = new RawBatchGetRequest
        {
            Context = new Context { ApiVersion = APIVersion.V2, MaxExecutionDurationMs = 60_000 },
            Keys = { Enumerable.Repeat(Key('r', 2, "large"), 80) },
        };
        using var request = Post("/tikvpb.Tikv/RawBatchGet", WireBytes.Frame(large.ToByteArray()));
        using var served = await _cluster.Http("blog", Ports.Store).SendAsync(request);
        Assert.InRange((await served.Content.ReadAsByteArrayAsync()).Length, 40_000_000, 41_000_000);
        unread.ForEach(response => response.Dispose());

        async Task FillMemoryAsync()
        {
            foreach (var (keys, calls) in new[] { (10_000, 4), (150, 4), (20, 16), (2, 50) })
                await SendUnreadAsync(keys, calls);
            // On a slow machine, some calls expire before they hold any memory.
            await Eventually.TrueAsync(
                async () =>
                {
                    await SendUnreadAsync(keys: 2, calls: 2);
                    await SendUnreadAsync(keys: 2, calls: 1);
                    return (await unread[^1].Content.ReadAsStringAsync()).Contains("max-responses-size");
                },
                "the attack has reached its limit"
            );
        }

        async Task SendUnreadAsync(int keys, int calls)
        {
            var get = new RawBatchGetRequest
            {
                Context = context,
                Keys = { Enumerable.Repeat(Key('r', 1, "large"), keys) },
            };
            var body = WireBytes.Frame(get.ToByteArray());
            var sends = Enumerable
                .Range(0, calls)
                .Select(_ =>
                    http.SendAsync(Post("/tikvpb.Tikv/RawBatchGet", body), HttpCompletionOption.ResponseHeadersRead)
                );
            unread.AddRange(await Task.WhenAll(sends));
        }
    }

    [Fact]
    public async Task Calls_to_PD_get_a_response_of_linear_size_or_are_refused()
    {
        var http = _cluster.Http("shop", Ports.Pd);
        var header = WireBytes.Field(1, new RequestHeader { ClusterId = _victim.Admin.ClusterId }.ToByteArray());
        // Watches never respond.
        var calls =
            from method in ClassificationTests.Methods
            where ClassificationTests.LevelOf(method) == AccessLevel.User || method.FullName == "etcdserverpb.KV.Range"
            where method.Service.Name != "Tikv" && (method.IsClientStreaming || !method.IsServerStreaming)
            let prefix = method.InputType.ClrType.IsAssignableTo(typeof(IPdRequest)) ? header : []
            from dimension in WireBytes.DimensionsOf(method.InputType)
            where !dimension.Name.Contains(".header", StringComparison.Ordinal)
            select (ClassificationTests.PathOf(method), prefix, dimension);

        await WorkBesideAsync("generated calls", SendAllAsync());

        async Task SendAllAsync()
        {
            foreach (var (path, prefix, (name, encode)) in calls)
            {
                foreach (var size in new[] { 1_000, 30_000 })
                {
                    var (status, body) = await SendAsync(http, path, WireBytes.Frame([.. prefix, .. encode(size)]));
                    Assert.True(body.Length < 100 * size, $"{name}: {body.Length} bytes for size {size}");
                    // OK, INVALID_ARGUMENT, PERMISSION_DENIED, FAILED_PRECONDITION
                    Assert.True(status is "0" or "3" or "7" or "9", $"{name}: status {status}");
                }
            }
        }
    }

    internal static async Task<(string Status, byte[] Body)> SendAsync(HttpClient http, string path, byte[] body)
    {
        using var request = Post(path, body);
        using var response = await http.SendAsync(request);
        var status = response.Headers.Concat(response.TrailingHeaders).Single(header => header.Key == "grpc-status");
        return (status.Value.Single(), await response.Content.ReadAsByteArrayAsync());
    }

    private static HttpRequestMessage Post(string path, byte[] body) =>
        new(HttpMethod.Post, path)
        {
            Version = HttpVersion.Version20,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
            Headers = { { "grpc-encoding", "gzip" } },
            Content = new ByteArrayContent(body) { Headers = { ContentType = new("application/grpc") } },
        };

    /// <summary>Repeats a request without pause, and prints how the first one was answered.</summary>
    private async Task RunAsync(Attack attack)
    {
        var elapsed = Stopwatch.StartNew();
        var calls = 0;
        await Task.WhenAll(
            Enumerable.Range(0, Connections).Select(_ => RepeatAsync(_cluster.Http(attack.User, attack.Port)))
        );

        async Task RepeatAsync(HttpClient http)
        {
            while (elapsed.Elapsed < _attackTime)
            {
                var timestamp = await _cluster.Admin.Admin.GetTimestampAsync();
                var (status, body) = await SendAsync(http, attack.Path, attack.Body(timestamp));
                var text = string.Concat(body.Take(90).Where(b => b is >= 32 and < 127).Select(b => (char)b));
                if (Interlocked.Increment(ref calls) == 1)
                    print.WriteLine($"    {attack.Path}: status {status}, {body.Length} bytes: {text}");
            }
        }
    }

    /// <summary>Makes calls until an attack ends. They begin at a fixed rate, so that a stall delays many.</summary>
    private async Task WorkBesideAsync(string name, Task attack)
    {
        var calls = new List<Task<TimeSpan>>();
        using var timer = new PeriodicTimer(TimeSpan.FromMilliseconds(10));
        do calls.Add(CallAsync(calls.Count));
        while (await timer.WaitForNextTickAsync() && !attack.IsCompleted);

        var times = (await Task.WhenAll(calls)).Select(time => time.TotalMilliseconds).Order().ToList();
        print.WriteLine(
            $"{name}: {times.Count} calls, p50 {times[times.Count / 2]:F0} ms, "
                + $"p99 {times[times.Count * 99 / 100]:F0} ms"
        );
        Assert.DoesNotContain("OutOfMemory", _cluster.Playground.Output);
        await attack;
    }

    private async Task<TimeSpan> CallAsync(int number)
    {
        var key = $"key{number / 4}";
        var elapsed = Stopwatch.StartNew();
        var call = (number % 4) switch
        {
            0 => _victim.Raw.PutAsync(key, new byte[1_000]),
            1 => _victim.Raw.GetAsync(key),
            2 => _victim.Raw.ScanAsync("key1", "key2").ToListAsync().AsTask(),
            _ => _victim.Transactions.RunAsync(async t => await t.PutAsync(key, $"{await t.GetStringAsync(key)}+")),
        };
        await call;
        return elapsed.Elapsed;
    }
}
