using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>Keeps a transaction's primary lock from expiring, until it is disposed of. Thread-safe.</summary>
internal sealed class HeartBeat : IDisposable
{
    private readonly TxnContext _context;
    private readonly ByteString _primary;
    private readonly ulong _startTs;
    private readonly CancellationTokenSource _end;

    public HeartBeat(TxnContext context, ByteString primary, ulong startTs)
    {
        _context = context;
        _primary = primary;
        _startTs = startTs;
        _end = CancellationTokenSource.CreateLinkedTokenSource(context.Closing);
        _ = BeatAsync(_end.Token);
    }

    public void Dispose()
    {
        _end.Cancel();
        _end.Dispose();
    }

    private async Task BeatAsync(CancellationToken end)
    {
        var interval = _context.Options.LockTtl / 2;
        var pause = Task.Delay(interval, _context.Time, end);
        for (var age = interval; age < _context.Options.MaxTransactionTime; age += interval)
        {
            await pause.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (end.IsCancellationRequested)
                return;
            // Start the next interval before this heartbeat. If the heartbeat fails only after the whole interval, the
            // next one is sent immediately.
            pause = Task.Delay(interval, _context.Time, end);
            try
            {
                await BeatOnceAsync(end).ConfigureAwait(false);
            }
            catch (Exception e) when (e is TikvException or OperationCanceledException)
            {
                // The next heartbeat may succeed. If none does, the commit detects that the lock has expired.
            }
        }
    }

    /// <summary>
    /// Sends one heartbeat. A missing lock is not an error: the transaction may still be waiting for its first lock.
    /// </summary>
    private Task BeatOnceAsync(CancellationToken end)
    {
        var call = _context.Start("heartbeat of a transaction", RetrySafety.Read, end, _context.Options.LockTtl / 2);
        return _context.Router.SendAsync<TxnHeartBeatResponse>(call, _primary, () => new TxnHeartBeatRequest
            {
                PrimaryLock = _primary,
                StartVersion = _startTs,
                AdviseLockTtl = _context.LockTtl(_startTs, _context.Options.LockTtl),
            });
    }
}
