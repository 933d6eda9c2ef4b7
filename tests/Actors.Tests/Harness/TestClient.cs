using System.Collections.Concurrent;
using System.Globalization;
using System.Text;
using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Actors.Tests.Harness;

/// <summary>
/// A minimal client: an actor system that sends protocol messages to any running node, which routes them to the
/// region's leader. After a failure, it retries a request on the next running node if the request had no effect, or if
/// a repetition is harmless.
/// </summary>
internal sealed class TestClient(ActorSystem system, TestCluster cluster)
{
    private static readonly RawKeySpace _keys = new(APIVersion.V2, KeyspaceId.Default);
    private static readonly TimeSpan _attempt = TimeSpan.FromSeconds(4);
    private int _next;

    public ActorSystem System => system;

    /// <summary>
    /// Selects the nodes that get requests. Tests that crash nodes exclude them, because requests to a crashed node
    /// only time out.
    /// </summary>
    public Func<TestNode, bool> Asks { get; set; } = _ => true;

    public static ByteString Key(string key) => _keys.ToRequestKey(Encoding.UTF8.GetBytes(key));

    public static ByteString RegionKey(string key) => RegionKeys.FromRawRequestKey(APIVersion.V2, Key(key));

    public async Task PutAsync(string key, string value, ulong ttl = 0) =>
        Check(
            await SendAsync<RawPutResponse>(() =>
                new RawPutRequest
                {
                    Key = Key(key),
                    Value = ByteString.CopyFromUtf8(value),
                    Ttl = ttl,
                }
            )
        );

    public async Task<string?> GetAsync(string key)
    {
        var response = await SendAsync<RawGetResponse>(() => new RawGetRequest { Key = Key(key) });
        Check(response);
        return response.NotFound ? null : response.Value.ToStringUtf8();
    }

    /// <returns>The result, or null if the outcome is unknown.</returns>
    public async Task<bool?> CompareAndSwapAsync(string key, string? expected, string value)
    {
        var request = new RawCASRequest
        {
            Key = Key(key),
            PreviousNotExist = expected is null,
            PreviousValue = ByteString.CopyFromUtf8(expected ?? ""),
            Value = ByteString.CopyFromUtf8(value),
        };
        var response = await AskAsync<RawCASResponse>(request);
        if (response is null or { RegionError: not null })
            return null;
        Check(response);
        return response.Succeed;
    }

    /// <summary>
    /// Splits a region, and retries the request until a region begins at the key: the response to a successful split
    /// may be lost.
    /// </summary>
    /// <param name="pointless">Returns true when the split is no longer needed.</param>
    public Task SplitAsync(string key, Func<bool>? pointless = null) =>
        Eventually.TrueAsync(
            async () =>
            {
                if (
                    pointless?.Invoke() == true
                    || (await cluster.LeaderOfAsync(key)).Status.Region.StartKey.Equals(RegionKey(key))
                )
                    return true;
                await AskAsync<SplitRegionResponse>(
                    new SplitRegionRequest { SplitKeys = { Key(key) }, IsRawKv = true }
                );
                return false;
            },
            $"a region begins at \"{key}\""
        );

    /// <summary>
    /// Retries a request until the response has no region error, or one that a repetition would not resolve.
    /// </summary>
    public async Task<T> SendAsync<T>(Func<IRegionRequest> build)
        where T : class, IRegionResponse
    {
        var last = "";
        return await Eventually.NotNullAsync(
            async () =>
            {
                var node = NextNode();
                var response = node is null ? null : await AskAsync<T>(node, WithContext(build()));
                last =
                    $"node {node?.Number.ToString(CultureInfo.InvariantCulture) ?? "none"}: "
                    + $"{response?.ToString() ?? "silent"}";
                return response is not null && MayStand(response) ? response : null;
            },
            () => $"{build().Descriptor.Name} is answered; last, {last}"
        );
    }

    /// <returns>Null if no node answered.</returns>
    public async Task<T?> AskAsync<T>(IRegionRequest request)
        where T : class, IRegionResponse =>
        NextNode() is { } node ? await AskAsync<T>(node, WithContext(request)) : null;

    public async Task<T?> AskAsync<T>(TestNode node, IMessage request)
        where T : class
    {
        try
        {
            return await Selection(node, "kv").Ask<T>(request, _attempt + TimeSpan.FromSeconds(2));
        }
        catch (AskTimeoutException)
        {
            return null;
        }
    }

    /// <summary>
    /// Sends a request to a leader once. It names the region, so that the node doesn't route or repeat it.
    /// </summary>
    public Task<IRegionResponse> AskLeaderAsync(TestCluster.Leadership leader, IRegionRequest request)
    {
        var context = WithContext(request).Context;
        var region = leader.Status.Region;
        context.RegionId = region.Id;
        context.RegionEpoch = region.RegionEpoch;
        context.Peer = leader.Status.Self;
        return Selection(leader.Node, "kv").Ask<IRegionResponse>(request, 2 * _attempt);
    }

    public async Task<List<Protocol.Pdpb.Region>> RegionsAsync() =>
        [.. (await AskPdAsync<ScanRegionsResponse>(new ScanRegionsRequest())).Regions];

    public async Task<T> AskPdAsync<T>(IPdRequest request)
    {
        var pd = Selection(cluster.Node(1), "pd");
        var identity = await pd.Ask<Protocol.GetClusterIdentityResponse>(
            new Protocol.GetClusterIdentityRequest { Header = new RequestHeader() },
            _attempt
        );
        request.Header = new RequestHeader { ClusterId = identity.Header.ClusterId };
        return await pd.Ask<T>(request, _attempt);
    }

    public ActorSelection Selection(TestNode node, string part) =>
        system.ActorSelection($"akka.tcp://tikv@127.0.0.1:{node.Port}/user/tikv/{part}");

    private TestNode? NextNode()
    {
        var running = cluster.Running.Where(Asks).ToList();
        return running.Count == 0 ? null : running[Interlocked.Increment(ref _next) % running.Count];
    }

    private static IRegionRequest WithContext(IRegionRequest request)
    {
        request.Context = new Context
        {
            ApiVersion = APIVersion.V2,
            MaxExecutionDurationMs = (ulong)_attempt.TotalMilliseconds,
            MaxResponseBytes = 4 << 20,
        };
        return request;
    }

    private static bool MayStand(IRegionResponse response) =>
        response.RegionError is null
        || response.RegionError.Kind()
            is RegionErrorKind.RaftEntryTooLarge
                or RegionErrorKind.Unknown
                or RegionErrorKind.KeyNotInRegion;

    private static void Check(IErrorTextResponse response)
    {
        Assert.Null(response.RegionError);
        Assert.Equal("", response.Error);
    }
}

/// <summary>Writes until it is stopped. Afterwards, the acknowledged writes can be checked.</summary>
internal sealed class WriteLoad : IAsyncDisposable
{
    private readonly ConcurrentDictionary<string, string> _acknowledged = new();
    private readonly CancellationTokenSource _stop = new();
    private readonly TestClient _client;
    private readonly string _letters;
    private readonly string _name;
    private readonly List<Task> _writers;
    private volatile TaskCompletionSource _mayWrite = new();
    private int _waiting;

    /// <param name="name">
    /// A part of each key, which distinguishes the writes of this load from those of another.
    /// </param>
    /// <param name="swaps">Whether to compare and swap values, too. The results of the swaps are not checked.</param>
    /// <param name="letters">
    /// The first letters of the keys. They determine which of a test's regions get the writes.
    /// </param>
    public WriteLoad(
        TestClient client,
        int writers = 8,
        int valueBytes = 20,
        string letters = "abcdefghijklmnopqrstuvwxyz",
        string name = "",
        bool swaps = false
    )
    {
        _client = client;
        _name = name;
        _letters = letters;
        _mayWrite.SetResult();
        _writers = [.. Enumerable.Range(0, writers).Select(w => Task.Run(() => WriteAsync(w, valueBytes)))];
        if (swaps)
            _writers.Add(Task.Run(SwapAsync));
    }

    public int Acknowledged => _acknowledged.Count;

    /// <summary>The number of writers that wait for the response to a put.</summary>
    public int Waiting => Volatile.Read(ref _waiting);

    public bool IsStopping => _stop.IsCancellationRequested;

    /// <summary>Waits until <paramref name="more"/> further writes are acknowledged.</summary>
    /// <param name="isOver">Returns whether to stop waiting, because the writes may not succeed.</param>
    public async Task ProgressAsync(int more, Func<bool>? isOver = null)
    {
        var goal = Acknowledged + more;
        await Eventually.TrueAsync(
            () =>
            {
                if (_writers.Find(w => w.IsFaulted) is { } failed)
                    throw failed.Exception!;
                return Acknowledged >= goal || isOver?.Invoke() == true;
            },
            $"{goal} writes are acknowledged"
        );
    }

    /// <summary>Stops new writes until <see cref="Resume"/>. Writes that are in progress continue.</summary>
    public void Pause() => _mayWrite = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);

    public void Resume() => _mayWrite.TrySetResult();

    public async Task StopAsync()
    {
        Resume();
        await _stop.CancelAsync();
        await Task.WhenAll(_writers);
    }

    public async Task EveryAcknowledgedWriteIsThereAsync()
    {
        foreach (var share in _acknowledged.Chunk(200))
        {
            var response = await _client.SendAsync<RawBatchGetResponse>(() =>
                new RawBatchGetRequest { Keys = { share.Select(p => TestClient.Key(p.Key)) } }
            );
            var found = response.Pairs.ToDictionary(p => p.Key, p => p.Value.ToStringUtf8());
            foreach (var (key, value) in share)
                Assert.True(
                    found.TryGetValue(TestClient.Key(key), out var stored) && stored == value,
                    $"acknowledged write of {key} is lost (found: {found.GetValueOrDefault(TestClient.Key(key))})"
                );
        }
    }

    public async ValueTask DisposeAsync()
    {
        Resume();
        await _stop.CancelAsync();
        await Task.WhenAll(_writers.Select(w => w.ContinueWith(_ => { }, TaskScheduler.Default)));
        _stop.Dispose();
    }

    private async Task SwapAsync()
    {
        var key = $"{_letters[0]}-swapped{_name}";
        while (!_stop.IsCancellationRequested)
        {
            await _mayWrite.Task;
            await _client.CompareAndSwapAsync(key, await _client.GetAsync(key), Guid.NewGuid().ToString());
        }
    }

    private async Task WriteAsync(int writer, int valueBytes)
    {
        for (var i = 0; !_stop.IsCancellationRequested; i++)
        {
            var key = $"{_letters[(writer + i) % _letters.Length]}-{writer}-{i}{_name}";
            // Random, so that snapshots are as large as their rows.
            var value = Random.Shared.GetHexString(valueBytes);
            await _mayWrite.Task;
            Interlocked.Increment(ref _waiting);
            await _client.PutAsync(key, value);
            Interlocked.Decrement(ref _waiting);
            _acknowledged[key] = value;
        }
    }
}
