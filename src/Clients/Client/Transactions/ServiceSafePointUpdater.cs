using System.Globalization;
using TiKvActors.Client.Cluster;
using TiKvActors.Client.Configuration;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// Tells PD the oldest timestamp at which this client still reads, so that GC keeps the versions that it needs. There
/// is one barrier for the whole client, which expires if the client dies. Short transactions are never registered.
/// Thread-safe.
/// </summary>
internal sealed class ServiceSafePointUpdater(
    PdClient pd,
    TimestampClient timestamps,
    ClientEnvironment environment,
    CancellationToken closing
)
{
    private static int _count;

    private readonly ActiveReadTimestamps _open = new(
        environment.Options.MaxSnapshotIdleTime,
        environment.Options.MaxTransactionTime
    );
    private readonly long _origin = environment.Time.GetTimestamp();

    /// <summary>The id of the barrier. It also tells administrators which client blocks GC.</summary>
    private readonly string _id = string.Create(
        CultureInfo.InvariantCulture,
        $"client-{Environment.MachineName}-{Environment.ProcessId}-{Interlocked.Increment(ref _count)}-{Random.Shared.Next():x}"
    );

    private readonly Lock _lock = new();
    private bool _isWatching;
    private volatile bool _isRegistered;

    private TimeSpan Now => environment.Time.GetElapsedTime(_origin);

    private TikvClientOptions Options => environment.Options;

    /// <summary>Keeps a timestamp open until <see cref="Release"/> is called.</summary>
    public void Hold(ulong timestamp)
    {
        _open.Hold(timestamp, Now);
        Watch();
    }

    public void Release(ulong timestamp) => _open.Release(timestamp);

    /// <summary>
    /// Records a read of a snapshot. It keeps the snapshot open for some time, even if nothing else holds its
    /// timestamp. Recent snapshots are ignored: most of them end before they would have to be registered.
    /// </summary>
    public void Read(ulong timestamp)
    {
        if (AgeOf(timestamp) < Options.RegisterAfter / 2)
            return;
        _open.Read(timestamp, Now);
        Watch();
    }

    /// <summary>
    /// Returns whether GC may have passed a timestamp, even if it is held. A client that was suspended may have missed
    /// the time to register, which only the machine's clock shows.
    /// </summary>
    public bool MayBeCollected(ulong timestamp)
    {
        var began = TimestampLayout.TimeOf(timestamp);
        return AgeOf(timestamp) >= Options.RegisterAfter
            || environment.Time.GetUtcNow() - began >= Options.RegisterAfter;
    }

    /// <inheritdoc cref="ActiveReadTimestamps.End"/>
    public void End(ulong timestamp) => _open.End(timestamp);

    /// <summary>Removes the barrier when the client closes. The connection to PD must still be open.</summary>
    public Task EndAsync() => _isRegistered ? RemoveAsync() : Task.CompletedTask;

    private TimeSpan AgeOf(ulong timestamp)
    {
        var estimate = timestamps.Estimate;
        var now =
            estimate != 0
                ? TimestampLayout.Physical((long)estimate)
                : environment.Time.GetUtcNow().ToUnixTimeMilliseconds();
        return TimeSpan.FromMilliseconds(now - TimestampLayout.Physical((long)timestamp));
    }

    private void Watch()
    {
        if (Volatile.Read(ref _isWatching))
            return;
        lock (_lock)
        {
            if (_isWatching)
                return;
            _isWatching = true;
        }

        // The update loop serves all transactions, so it must not inherit the trace of the first one.
        using (ExecutionContext.SuppressFlow())
            _ = WatchAsync();
    }

    /// <summary>Updates the barrier regularly, as long as there are open timestamps.</summary>
    private async Task WatchAsync()
    {
        while (true)
        {
            await Task.Delay(Options.RegisterAfter / 2, environment.Time, closing)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (closing.IsCancellationRequested)
                return;
            if (await RegisterOldestAsync().ConfigureAwait(false))
                continue;
            if (_isRegistered)
                await RemoveAsync().ConfigureAwait(false);
            else if (HasEnded())
                return;
        }
    }

    /// <returns>False if a timestamp was opened meanwhile, so that the update loop has to continue.</returns>
    private bool HasEnded()
    {
        lock (_lock)
        {
            // Reset the flag before the check, so that a timestamp that is opened after the check starts a new update
            // loop.
            Volatile.Write(ref _isWatching, false);
            if (_open.Oldest(Now) is null)
                return true;
            return !(_isWatching = true);
        }
    }

    /// <returns>False if there is no timestamp that PD has to know.</returns>
    private async Task<bool> RegisterOldestAsync()
    {
        // If PD refuses a timestamp because it is too old, register the next one, even if the client still reads at the
        // refused one.
        for (
            var refused = 0ul;
            _open.Oldest(Now, after: refused) is { } oldest && AgeOf(oldest) >= Options.RegisterAfter;
            refused = oldest
        )
        {
            if (await TryRegisterAsync(oldest).ConfigureAwait(false))
                return true;
        }

        return false;
    }

    /// <returns>False if PD refuses the timestamp.</returns>
    private async Task<bool> TryRegisterAsync(ulong timestamp)
    {
        try
        {
            await pd.AskAsync<SetGCBarrierResponse>(Start("registration of a snapshot", closing), () =>
                    new SetGCBarrierRequest
                    {
                        BarrierId = _id,
                        BarrierTs = timestamp,
                        TtlSeconds = Math.Max(1, (long)Math.Ceiling((3 * Options.RegisterAfter).TotalSeconds)),
                    }
                )
                .ConfigureAwait(false);
            _isRegistered = true;
        }
        catch (ServerErrorException)
        {
            // The timestamp is already below the safe point. Reads at this timestamp get an error that says so.
            _open.GiveUp(timestamp);
            return false;
        }
        catch (Exception e) when (e is TikvException or OperationCanceledException)
        {
            // PD is unavailable, so it does not advance the safe points, either. The next round retries. Or the client
            // is closing.
        }

        return true;
    }

    private async Task RemoveAsync()
    {
        _isRegistered = false;
        try
        {
            await pd.AskAsync<DeleteGCBarrierResponse>(
                    Start("end of a snapshot's registration", CancellationToken.None),
                    () => new DeleteGCBarrierRequest { BarrierId = _id }
                )
                .ConfigureAwait(false);
        }
        catch (TikvException)
        {
            // The barrier expires on its own.
        }
    }

    private Call Start(string what, CancellationToken cancellation) =>
        environment.StartRead(what, Options.PdAttemptTimeout * 2, cancellation);
}
