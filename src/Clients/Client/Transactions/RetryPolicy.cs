using Google.Protobuf;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>What a retry needs to know of the conflict that has ended an attempt. All keys are request keys.</summary>
/// <param name="Guard">
/// The key for which competitors queue: the start of the validated scan that has passed the key, or else the key
/// itself.
/// </param>
/// <param name="Claimed">
/// The keys that the attempt has tried to write or lock, in the order in which it locks them.
/// </param>
internal sealed record LostConflict(ByteString Key, ByteString Guard, List<ByteString> Claimed);

/// <summary>
/// Decides when one call of <see cref="ITransactionClient.RunAsync{T}"/> retries, and what the retry locks before it
/// takes its snapshot. See docs/internals/lock-waits.md, "Retries". One attempt at a time.
/// </summary>
internal sealed class RetryPolicy(TxnContext cluster, Call call, bool isPessimistic) : IDisposable
{
    /// <summary>Enough for all shards of a few counters.</summary>
    public const int MaxReservedKeys = 4096;

    /// <summary>
    /// Up to this many keys are reserved one by one. A batch across regions has no order, and can deadlock.
    /// </summary>
    private const int FewKeys = 16;

    private static readonly TimeSpan _slowAttempt = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan _minStallTime = TimeSpan.FromSeconds(1);

    private readonly List<ByteString> _lostKeys = [];
    private List<ByteString> _reserved = [];
    private KeyedMutex<ByteString>.Turn? _turn;
    private TxnRetryableException? _failure;
    private ByteString? _guard;
    private ITimer? _stallTimer;

    /// <summary>How long a body may take. Only the first conflict sets it, because stalls prolong attempts.</summary>
    private TimeSpan _stallTime;

    /// <summary>
    /// How long a retry keeps its turn while it waits for its locks. Otherwise the whole client would have only one
    /// place in a store's long queue.
    /// </summary>
    private TimeSpan _turnTime;

    /// <summary>Waits until the next attempt may begin.</summary>
    /// <param name="duration">How long the failed attempt has run.</param>
    /// <exception cref="TxnRetryableException">The call's time is over.</exception>
    public async Task WaitAsync(Transaction attempt, TxnRetryableException failure, TimeSpan duration)
    {
        _failure = failure;
        _stallTimer?.Dispose();
        if (attempt.Conflict is not { } lost)
        {
            await call.PauseAsync(BackoffKind.Contention).ConfigureAwait(false);
            return;
        }

        var isFirst = _lostKeys.Count == 0;
        if (isFirst)
            _stallTime = _minStallTime + (2 * duration);
        _reserved = attempt.MayReserve ? ChooseKeys(lost, duration) : [];
        _lostKeys.Add(lost.Key);
        _guard = lost.Guard;
        var keepsTurn = _turn?.Key == lost.Guard;
        if (!keepsTurn)
            _turn?.Dispose();
        _turnTime = lost.Guard == lost.Key ? 2 * duration : Timeout.InfiniteTimeSpan;
        if (!isFirst && !(keepsTurn && _reserved.Contains(lost.Key)))
            await call.PauseAsync(BackoffKind.Contention).ConfigureAwait(false);
        if (keepsTurn)
            return;
        _turn = await cluster.Conflicts.EnterAsync(lost.Guard, call.Remaining, call.Cancellation).ConfigureAwait(false)
            ?? throw failure;
    }

    /// <summary>Locks the contended keys for an attempt whose body has not begun.</summary>
    /// <exception cref="TxnRetryableException">There was a deadlock, or the call's time is over.</exception>
    public async Task PrepareAsync(Transaction attempt)
    {
        if (_guard is null)
            return;
        if (cluster.StalledGuards.Contains(_guard))
        {
            _turn?.Dispose();
            return;
        }

        attempt.RetryTurn = _turn;
        if (_reserved.Count > 0)
            await ReserveAsync(attempt, _guard).ConfigureAwait(false);
        attempt.UnclaimedGuard = _guard;
        _stallTimer = Schedule(_stallTime, () => EndStall(attempt));
    }

    public void Dispose()
    {
        _stallTimer?.Dispose();
        _turn?.Dispose();
    }

    private static TxnRetryableException Stalled() =>
        new(
            "a retry has kept a contended key locked while it was waiting for something else: run the transaction again"
        );

    private async Task ReserveAsync(Transaction attempt, ByteString guard)
    {
        try
        {
            using var turnTimer = Schedule(_turnTime, () => attempt.RetryTurn?.Dispose());
            foreach (var keys in _reserved.Chunk(_reserved.Count <= FewKeys ? 1 : cluster.Options.MaxBatchRequests))
                await attempt.ReserveAsync([.. keys], call.Remaining, call.Cancellation).ConfigureAwait(false);
        }
        catch (LockTimeoutException)
        {
            throw _failure!;
        }

        if (cluster.StalledGuards.Contains(guard))
            throw Stalled();
    }

    /// <summary>
    /// Takes the turn and the reserved keys from an idle retry. Its body may be waiting for another transaction that
    /// needs them, which would be a deadlock.
    /// </summary>
    private void EndStall(Transaction attempt)
    {
        if (!attempt.IsOpen)
            return;
        if (attempt.HasRunningCalls)
        {
            _stallTimer?.Change(_minStallTime, Timeout.InfiniteTimeSpan);
            return;
        }

        if (attempt.UnclaimedGuard is { } guard)
        {
            cluster.StalledGuards.Add(guard, _stallTime);
            if (_reserved.Count > 0)
                attempt.Abort(Stalled());
        }

        attempt.RetryTurn?.Dispose();
    }

    private ITimer Schedule(TimeSpan delay, Action action) =>
        cluster.Time.CreateTimer(_ => action(), null, delay, Timeout.InfiniteTimeSpan);

    private List<ByteString> ChooseKeys(LostConflict lost, TimeSpan duration)
    {
        // A range can't be locked. The lock of its guard lets the retries of all clients take turns.
        List<ByteString> guard = lost.Guard == lost.Key ? [] : [lost.Guard];
        // Locks cost round trips, so a quick transaction tries once more without them.
        var keepsLosing = _lostKeys.Count >= (duration < _slowAttempt ? 2 : 1);
        var wouldLockHelp = _lostKeys.Contains(lost.Key) || lost.Claimed.Contains(lost.Key);
        if (!keepsLosing || !wouldLockHelp)
            return [.. guard.Union(_reserved)];
        var isSmall = lost.Claimed.Count < Math.Min(MaxReservedKeys, cluster.Options.MaxTransactionKeys / 2);
        var keys = (isSmall ? lost.Claimed : _reserved).Append(lost.Key);
        return [.. guard.Union(isPessimistic ? keys : keys.Order(ByteStringComparer.Instance))];
    }
}
