using System.Globalization;
using System.Text;
using TiKvActors.Client;

namespace TiKvActors.ClusterSupport;

/// <summary>
/// Writes and requests timestamps. Acknowledged writes must not be lost, and timestamps must be in order.
/// The load pauses between its calls. At full speed, it would take a core from the tests that run beside it.
/// </summary>
internal sealed class ClusterLoad : IAsyncDisposable
{
    private static readonly byte[] _key = "count"u8.ToArray();

    private readonly TikvClient _client;
    private readonly TimestampLoad _timestamps;
    private readonly CancellationTokenSource _stop = new();
    private readonly Task _running;
    private long _acknowledged;

    private ClusterLoad(TikvClient client, TimestampLoad timestamps)
    {
        _client = client;
        _timestamps = timestamps;
        _running = Task.Run(WriteAsync);
    }

    /// <param name="order">Shared with other clients that request timestamps.</param>
    public static async Task<ClusterLoad> StartAsync(string endpoints, TimestampOrder? order = null)
    {
        var load = new ClusterLoad(
            await TikvClient.ConnectAsync(endpoints),
            await TimestampLoad.StartAsync(endpoints, order ?? new TimestampOrder())
        );
        await load.ProgressAsync();
        return load;
    }

    public async Task ProgressAsync()
    {
        await WritesAsync();
        await _timestamps.ProgressAsync(20);
    }

    public async Task WritesAsync()
    {
        var goal = Volatile.Read(ref _acknowledged) + 20;
        await Eventually.TrueAsync(
            () => Volatile.Read(ref _acknowledged) >= goal || _running.IsFaulted,
            () => $"{goal} writes, so far {_acknowledged}"
        );
        if (_running.IsFaulted)
            await _running;
    }

    public Task TimestampsAsync(int more) => _timestamps.ProgressAsync(more);

    public async Task EndAsync()
    {
        await _stop.CancelAsync();
        await _running;
        await _timestamps.EndAsync();
        var found = long.Parse(
            Encoding.UTF8.GetString((await _client.Raw.GetAsync(_key))!),
            CultureInfo.InvariantCulture
        );
        Assert.True(found >= _acknowledged, $"{_acknowledged} was acknowledged, {found} is there");
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await Task.WhenAny(_running);
        await _client.DisposeAsync();
        await _timestamps.DisposeAsync();
        _stop.Dispose();
    }

    private async Task WriteAsync()
    {
        for (var count = 1L; !_stop.IsCancellationRequested; await Task.Delay(20))
        {
            try
            {
                await _client.Raw.PutAsync(_key, Encoding.UTF8.GetBytes(count.ToString(CultureInfo.InvariantCulture)));
                Volatile.Write(ref _acknowledged, count);
                Assert.Equal(
                    count,
                    long.Parse(
                        Encoding.UTF8.GetString((await _client.Raw.GetAsync(_key))!),
                        CultureInfo.InvariantCulture
                    )
                );
                count++;
            }
            catch (TikvException e) when (e is UndeterminedException or DeadlineExceededException)
            {
                // The same value is written again: no other client writes the key.
            }
        }
    }
}
