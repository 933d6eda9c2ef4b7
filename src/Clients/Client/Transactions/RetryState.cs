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

    /// <summary>True if the attempt has one of the <see cref="ReservedRanges"/>, and so waits for none.</summary>
    public bool HasReservedRange { get; set; }

    public void NoteWaitFor(ByteString requestKey) => Ticket?.NoteWaitFor(requestKey);

    public void NoteLocking(List<ByteString> requestKeys)
    {
        if (UnclaimedQueueKey is { } queueKey && requestKeys.Contains(queueKey))
            UnclaimedQueueKey = null;
    }

    /// <summary>
    /// Notes a conflict in terms of records, because their index entries change with each commit. A retry that held an
    /// old entry while it waited for the record would deadlock with the record's owner.
    /// </summary>
    /// <param name="origins">See <see cref="ITransactionLayer.FindOrigins"/>.</param>
    public void NoteConflict(TikvBytes key, Dictionary<TikvBytes, TikvBytes> origins, PessimisticLocks? locks)
    {
        var keys = state.Context.Keys;
        using (state.Lifetime.Enter())
        {
            var lost = OriginOf(key);
            var claimed = state.IsPessimistic ? locks?.Order ?? [] : state.Writes.Keys.Select(own => own.RequestKey);
            var reservable = claimed
                .Select(own => OriginOf(keys.ToUserKey(own)))
                .Distinct()
                .Take(RetryPolicy.MaxReservedKeys);
            Conflict ??= new LostConflict(lost, QueueKeyOf(lost), ScanOf(lost), [.. reservable]);
        }

        ByteString OriginOf(TikvBytes written) => keys.ToRequestKey(origins.GetValueOrDefault(written, written).Span);
    }

    /// <summary>
    /// Takes the ticket of a range that an optimistic first attempt has scanned and writes to. Only one such attempt
    /// can commit, so the client's others need not prewrite, and wait for each other's locks.
    /// </summary>
    /// <returns>Null if there is no such range, or if it is taken.</returns>
    public IDisposable? TryEnterQueueOfScan()
    {
        using (state.Lifetime.Enter())
        {
            if (state.IsPessimistic || !state.Snapshot.Reads.HasScans || !state.Lifetime.IsOpen)
                return null;
            if (state.Writes.Keys.FirstOrDefault(own => ScanOf(own.RequestKey) is not null) is { } scanned)
                Ticket = state.Context.Conflicts.TryEnter(QueueKeyOf(scanned.RequestKey));
            return Ticket;
        }
    }

    /// <summary>Returns the conflict with which a first attempt lets this client's queue go first, if any.</summary>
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
        var what = ScanOf(contested.RequestKey) is { } scan
            ? $"to read the range {scan.Describe(state.Context.Keys)}: {ReadSetValidator.RangeAdvice}"
            : $"to write key {KeyText.Brief(key)}: run this transaction again";
        var message = $"other transactions are already waiting {what}";
        return new WriteConflictException(message, key, conflictTimestamp: 0);
    }

    private bool IsContested(BufferedKey own)
    {
        var queueKey = QueueKeyOf(own.RequestKey);
        // A transaction that has locked the key has already had to queue for it.
        return queueKey != Ticket?.Key
            && state.Context.Conflicts.IsHeld(queueKey)
            && state.Writes.Find(queueKey)?.Taken is null;
    }

    /// <summary>Returns the range of the validated scan that has passed a key; null if none.</summary>
    private ReadRange? ScanOf(ByteString requestKey) =>
        state.IsSerializable ? state.Snapshot.Reads.FindScanOf(requestKey) : null;

    /// <summary>Returns the <see cref="LostConflict.QueueKey"/> for a conflict over a key.</summary>
    private ByteString QueueKeyOf(ByteString requestKey)
    {
        if (ScanOf(requestKey) is not { } scan)
            return requestKey;
        // A bound may be empty, or longer than any key.
        var start = state.Context.Keys.ToUserKey(scan.Start).Span;
        return RequestLimits.CheckKey(start) is null ? scan.Start : state.Context.Keys.ToRequestKey([0]);
    }
}
