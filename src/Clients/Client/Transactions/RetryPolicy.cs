using Google.Protobuf;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>What a retry needs to know of the conflict that has ended an attempt. All keys are request keys.</summary>
/// <param name="QueueKey">
/// The key for which competitors queue: the start of the validated scan that has passed the key, or else the key
/// itself.
/// </param>
/// <param name="Scan">The range of that scan; null if there is none.</param>
/// <param name="Claimed">
/// The keys that the attempt has tried to write or lock, in the order in which it locks them.
/// </param>
internal sealed record LostConflict(ByteString Key, ByteString QueueKey, ReadRange? Scan, List<ByteString> Claimed);

/// <summary>
/// Decides when one call of <see cref="ITransactionClient.RunAsync{T}"/> retries, and what the retry locks before it
/// takes its snapshot. See docs/internals/lock-waits.md, "Retries". One attempt at a time.
/// </summary>
internal sealed class RetryPolicy(TxnContext context, Call call, bool isPessimistic) : IDisposable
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
    private KeyedMutex<ByteString>.Ticket? _ticket;
    private TxnRetryableException? _failure;
    private ByteString? _queueKey;
    private ITimer? _stallTimer;
    private ReservedRanges.Reservation? _reservedRange;

    /// <summary>How long a body may take. Only the first conflict sets it, because stalls prolong attempts.</summary>
    private TimeSpan _stallTime;

    /// <summary>
    /// How long a retry keeps its ticket while it waits for its locks. Otherwise the whole client would have only one
    /// place in a store's long queue.
    /// </summary>
    private TimeSpan _ticketTime;

    /// <summary>Waits until the next attempt may begin.</summary>
    /// <param name="duration">How long the failed attempt has run.</param>
    /// <exception cref="TxnRetryableException">The call's time is over.</exception>
    public async Task WaitAsync(Transaction attempt, TxnRetryableException failure, TimeSpan duration)
    {
        _failure = failure;
        _stallTimer?.Dispose();
        ReleaseRange();
        if (attempt.Retry.Conflict is not { } lost)
        {
            await call.PauseAsync(BackoffKind.Contention).ConfigureAwait(false);
            return;
        }

        var isFirst = _lostKeys.Count == 0;
        if (isFirst)
            _stallTime = _minStallTime + (2 * duration);
        _reserved = attempt.Retry.MayReserve ? ChooseKeys(lost, duration) : [];
        _lostKeys.Add(lost.Key);
        _queueKey = lost.QueueKey;
        var keepsTicket = _ticket?.Key == lost.QueueKey;
        if (!keepsTicket)
            _ticket?.Dispose();
        _ticketTime = lost.QueueKey == lost.Key ? 2 * duration : Timeout.InfiniteTimeSpan;
        // The commits that are under way end during the backoff. Reservations become rarer if they don't help, because
        // the writers are other clients.
        if (keepsTicket && lost.Scan is { } range && int.IsPow2(_lostKeys.Count) && duration < ReservedRanges.MaxTime)
            _reservedRange = context.ReservedRanges.Reserve(range);
        if (!isFirst && !(keepsTicket && _reserved.Contains(lost.Key)))
            await call.PauseAsync(BackoffKind.Contention).ConfigureAwait(false);
        if (keepsTicket)
            return;
        _ticket = await context
            .Conflicts.EnterAsync(lost.QueueKey, call.Remaining, call.Cancellation)
            .ConfigureAwait(false)
            ?? throw failure;
    }

    /// <summary>Locks the contended keys for an attempt whose body has not begun.</summary>
    /// <exception cref="TxnRetryableException">There was a deadlock, or the call's time is over.</exception>
    public async Task PrepareAsync(Transaction attempt)
    {
        if (_queueKey is null)
            return;
        attempt.Retry.HasReservedRange = _reservedRange is not null;
        if (context.StalledQueues.Contains(_queueKey))
        {
            _ticket?.Dispose();
            return;
        }

        attempt.Retry.Ticket = _ticket;
        if (_reserved.Count > 0)
            await ReserveAsync(attempt, _queueKey).ConfigureAwait(false);
        attempt.Retry.UnclaimedQueueKey = _queueKey;
        _stallTimer = Schedule(_stallTime, () => EndStall(attempt));
    }

    public void Dispose()
    {
        _stallTimer?.Dispose();
        _ticket?.Dispose();
        ReleaseRange();
    }

    private static TxnRetryableException Stalled() =>
        new(
            "a retry has kept a contended key locked while it was waiting for something else: run the transaction again"
        );

    private void ReleaseRange()
    {
        if (_reservedRange is not null)
            context.ReservedRanges.Release(_reservedRange);
        _reservedRange = null;
    }

    private async Task ReserveAsync(Transaction attempt, ByteString queueKey)
    {
        try
        {
            using var ticketTimer = Schedule(_ticketTime, () => attempt.Retry.Ticket?.Dispose());
            foreach (var keys in _reserved.Chunk(_reserved.Count <= FewKeys ? 1 : context.Options.MaxBatchRequests))
                await attempt.ReserveAsync([.. keys], call.Remaining, call.Cancellation).ConfigureAwait(false);
        }
        catch (LockTimeoutException)
        {
            throw _failure!;
        }

        if (context.StalledQueues.Contains(queueKey))
            throw Stalled();
    }

    /// <summary>
    /// Takes the ticket and the reserved keys from an idle retry. Its body may be waiting for another transaction that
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

        if (attempt.Retry.UnclaimedQueueKey is { } queueKey)
        {
            context.StalledQueues.Add(queueKey, _stallTime);
            if (_reserved.Count > 0)
                attempt.Abort(Stalled());
        }

        attempt.Retry.Ticket?.Dispose();
    }

    private ITimer Schedule(TimeSpan delay, Action action) =>
        context.Time.CreateTimer(_ => action(), null, delay, Timeout.InfiniteTimeSpan);

    private List<ByteString> ChooseKeys(LostConflict lost, TimeSpan duration)
    {
        // A range can't be locked. The lock of its queue key serializes the retries of all clients.
        List<ByteString> queueKey = lost.QueueKey == lost.Key ? [] : [lost.QueueKey];
        // Locks cost round trips, so a quick transaction tries once more without them.
        var keepsLosing = _lostKeys.Count >= (duration < _slowAttempt ? 2 : 1);
        var wouldLockHelp = _lostKeys.Contains(lost.Key) || lost.Claimed.Contains(lost.Key);
        if (!keepsLosing || !wouldLockHelp)
            return [.. queueKey.Union(_reserved)];
        var isSmall = lost.Claimed.Count < Math.Min(MaxReservedKeys, context.Options.MaxTransactionKeys / 2);
        var keys = (isSmall ? lost.Claimed : _reserved).Append(lost.Key);
        return [.. queueKey.Union(isPessimistic ? keys : keys.Order(ByteStringComparer.Instance))];
    }
}
