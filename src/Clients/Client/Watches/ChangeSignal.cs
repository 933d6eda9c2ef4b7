using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Watches;

/// <summary>
/// Wakes a caller when transactional keys may have changed since its last wait. The first wait starts a watch. As long
/// as that doesn't work, as with TiKV, the caller polls instead. One caller at a time.
/// </summary>
internal sealed class ChangeSignal(ITikvClient client, KeyRange range, TimeProvider time) : IDisposable
{
    private static readonly TimeSpan _restartPause = TimeSpan.FromSeconds(10);

    private readonly CancellationTokenSource _end = new();
    private volatile TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile bool _isWatching;
    private Task? _watch;
    private long _wokeAt = time.GetTimestamp();

    /// <param name="shortest">
    /// The shortest time since the caller last woke. So it is never busier than if it polled.
    /// </param>
    /// <param name="longest">The longest wait, unless it is shorter than that. May be infinite.</param>
    public async Task WaitAsync(TimeSpan shortest, TimeSpan longest, CancellationToken cancellation)
    {
        var began = time.GetTimestamp();
        await Task.Delay(RestOf(shortest, _wokeAt), time, cancellation).ConfigureAwait(false);
        _watch ??= WatchAsync();
        if (_watch.IsFaulted)
            await _watch.ConfigureAwait(false);
        await _changed
            .Task.WaitAsync(_isWatching ? RestOf(longest, began) : TimeSpan.Zero, time, cancellation)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellation.ThrowIfCancellationRequested();
        _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
        _wokeAt = time.GetTimestamp();
    }

    public void Dispose() => _end.Cancel();

    private TimeSpan RestOf(TimeSpan wait, long since) => Durations.Remaining(wait, time.GetElapsedTime(since));

    private async Task WatchAsync()
    {
        while (true)
        {
            try
            {
                await foreach (
                    var update in client.WatchAsync(range, new() { KeysOnly = true }, _end.Token).ConfigureAwait(false)
                )
                {
                    if (update.Kind == UpdateKind.Changes)
                        _changed.TrySetResult();
                    else
                        SetWatching(update.Kind == UpdateKind.Progress);
                }
            }
            catch (Exception e) when (e is TikvException or ObjectDisposedException)
            {
                // The caller polls meanwhile. Its own reads report whatever is wrong with the cluster or the client.
            }
            finally
            {
                SetWatching(false);
            }

            await Task.Delay(_restartPause, time, _end.Token).ConfigureAwait(false);
        }
    }

    private void SetWatching(bool isWatching)
    {
        if (Interlocked.Exchange(ref _isWatching, isWatching) != isWatching)
            _changed.TrySetResult();
    }
}
