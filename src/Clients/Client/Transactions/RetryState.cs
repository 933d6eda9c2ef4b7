using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Transactions;

/// <summary>What one attempt of a transaction and its <see cref="RetryPolicy"/> know of each other.</summary>
internal sealed class RetryState(TransactionState state)
{
    /// <summary>The conflict that has ended the attempt; null if none.</summary>
    public LostConflict? Conflict { get; private set; }

    /// <summary>
    /// False if a retry must not lock keys ahead of its body: the body limits its waits, or acquires a distributed
    /// lock.
    /// </summary>
    public bool MayReserve { get; set; } = true;

    /// <summary>The attempt's ticket of <see cref="TxnContext.Conflicts"/>; null if none.</summary>
    public KeyedMutex<ByteString>.Ticket? Ticket { get; set; }

    /// <summary>The key for which the attempt has queued; null once the application has locked it itself.</summary>
    public ByteString? UnclaimedQueueKey { get; set; }

    public void NoteWaitFor(ByteString requestKey) => Ticket?.NoteWaitFor(requestKey);

    public void NoteLocking(List<ByteString> requestKeys)
    {
        if (UnclaimedQueueKey is { } queueKey && requestKeys.Contains(queueKey))
            UnclaimedQueueKey = null;
    }

    public void NoteConflict(ByteString requestKey, PessimisticLocks? locks)
    {
        using (state.Lifetime.Enter())
        {
            var claimed = state.IsPessimistic ? locks?.Order ?? [] : state.Writes.Keys.Select(own => own.RequestKey);
            var reservable = claimed.Take(RetryPolicy.MaxReservedKeys);
            Conflict ??= new LostConflict(requestKey, QueueKeyOf(requestKey), [.. reservable]);
        }
    }

    /// <summary>Returns the conflict with which a first attempt lets this client's retries go first, if any.</summary>
    public WriteConflictException? FindWaitingRetry()
    {
        if (state.Context.Conflicts.IsEmpty)
            return null;
        BufferedKey? contested;
        using (state.Lifetime.Enter())
            contested = state.Lifetime.IsOpen ? state.Writes.Keys.FirstOrDefault(IsContested) : null;
        if (contested is null)
            return null;
        var key = state.Context.Keys.ToUserKey(contested.RequestKey).ToArray();
        var message =
            $"other transactions are already waiting to write key {KeyText.Brief(key)}: run this transaction again";
        return new WriteConflictException(message, key, conflictTimestamp: 0);
    }

    private bool IsContested(BufferedKey own)
    {
        var queueKey = QueueKeyOf(own.RequestKey);
        // A transaction that has locked the key has already had to queue for it.
        return state.Context.Conflicts.IsHeld(queueKey) && state.Writes.Find(queueKey)?.Taken is null;
    }

    /// <summary>Returns the <see cref="LostConflict.QueueKey"/> for a conflict over a key.</summary>
    private ByteString QueueKeyOf(ByteString requestKey)
    {
        if (!state.IsSerializable || state.Snapshot.Reads.FindScanOf(requestKey) is not { } scan)
            return requestKey;
        // A bound may be empty, or longer than any key.
        var start = state.Context.Keys.ToUserKey(scan.Start).Span;
        return RequestLimits.CheckKey(start) is null ? scan.Start : state.Context.Keys.ToRequestKey([0]);
    }
}
