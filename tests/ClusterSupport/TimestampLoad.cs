using TiKvActors.Client;

namespace TiKvActors.ClusterSupport;

/// <summary>The greatest timestamp that any client has received so far. Thread-safe.</summary>
internal sealed class TimestampOrder
{
    private ulong _greatest;

    public ulong Greatest => Volatile.Read(ref _greatest);

    public void Seen(ulong timestamp)
    {
        for (var seen = Greatest; seen < timestamp; )
        {
            var now = Interlocked.CompareExchange(ref _greatest, timestamp, seen);
            if (now == seen)
                return;
            seen = now;
        }
    }
}

/// <summary>
/// Requests timestamps from some endpoints, and keeps trying while there is no PD. Each timestamp must be greater than
/// all that the clients with the same <see cref="TimestampOrder"/> had received before the request.
/// </summary>
internal sealed class TimestampLoad : IAsyncDisposable
{
    private static readonly TikvClientOptions _options = new() { CallTimeout = TimeSpan.FromSeconds(5) };

    private readonly TikvClient _client;
    private readonly TimestampOrder _order;
    private readonly CancellationTokenSource _stop = new();
    private readonly Task _running;
    private long _count;

    private TimestampLoad(TikvClient client, TimestampOrder order)
    {
        _client = client;
        _order = order;
        _running = Task.Run(TakeAsync);
    }

    public long Count => Volatile.Read(ref _count);

    public static async Task<TimestampLoad> StartAsync(string endpoints, TimestampOrder order)
    {
        // The client would also find PD's other members, but the test has chosen which nodes it may reach.
        var reachable = endpoints.Split(',');
        var options = _options with
        {
            TranslateAddress = address => reachable.Contains(address) ? address : reachable[0],
        };
        var load = new TimestampLoad(await TikvClient.ConnectAsync(endpoints, options), order);
        await load.ProgressAsync(50);
        return load;
    }

    public async Task ProgressAsync(int more)
    {
        var goal = Count + more;
        await Eventually.TrueAsync(
            () => Count >= goal || _running.IsFaulted,
            () => $"{goal} timestamps, so far {Count}"
        );
        if (_running.IsFaulted)
            await _running;
    }

    public async Task EndAsync()
    {
        await _stop.CancelAsync();
        await _running;
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await Task.WhenAny(_running);
        await _client.DisposeAsync();
        _stop.Dispose();
    }

    private async Task TakeAsync()
    {
        while (!_stop.IsCancellationRequested)
        {
            await Task.Delay(10);
            var before = _order.Greatest;
            ulong timestamp;
            try
            {
                timestamp = await _client.Admin.GetTimestampAsync();
            }
            catch (TikvException e) when (e is not ServerErrorException)
            {
                continue;
            }

            Assert.True(timestamp > before, $"{timestamp} follows {before}");
            _order.Seen(timestamp);
            Interlocked.Increment(ref _count);
        }
    }
}
