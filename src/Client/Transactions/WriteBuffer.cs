using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>A key that a transaction writes or locks, and what it is going to do with the key.</summary>
internal sealed class BufferedKey(ByteString requestKey)
{
    public ByteString RequestKey { get; } = requestKey;

    /// <summary>The operation: Put, Insert, Del or CheckNotExists; Lock for a key that is locked and not written.</summary>
    public Op Op { get; set; } = Op.Lock;

    public ByteString Value { get; set; } = ByteString.Empty;

    /// <summary>True if the transaction has a pessimistic lock on the key.</summary>
    public bool IsLocked { get; set; }

    /// <summary>The value of the key when it was locked; null if the key was absent.</summary>
    public ByteString? LockedValue { get; set; }

    /// <summary>See <see cref="TakenLock.ForcedAt"/>.</summary>
    public ulong ForcedAt { get; set; }

    public bool IsWritten => Op != Op.Lock;

    /// <summary>The index of the key's last record in the buffer's undo log; negative if there is none.</summary>
    public int UndoIndex { get; set; } = -1;

    /// <summary>
    /// Reads the key without asking a store. This works if the transaction has written the key or holds a pessimistic lock on it.
    /// </summary>
    public bool TryRead(out ByteString? value)
    {
        value = Op is Op.Put or Op.Insert ? Value : IsWritten ? null : LockedValue;
        return IsWritten || IsLocked;
    }

    /// <param name="isPrimary">True for the primary key, which always needs a lock. A check then becomes a lock with an assertion.</param>
    public Mutation ToMutation(bool isPrimary) => isPrimary && Op == Op.CheckNotExists
        ? new Mutation { Op = Op.Lock, Key = RequestKey, Assertion = Assertion.NotExist }
        : new Mutation { Op = Op, Key = RequestKey, Value = Value };
}

/// <summary>The keys that a transaction writes or locks, in key order. One caller at a time.</summary>
internal sealed class WriteBuffer(TikvClientOptions settings)
{
    private static readonly Comparer<BufferedKey> KeyOrder =
        Comparer<BufferedKey>.Create((a, b) => ByteStringOrder.Instance.Compare(a.RequestKey, b.RequestKey));

    private readonly SortedSet<BufferedKey> _keys = new(KeyOrder);
    private long _bytes;

    /// <summary>The earlier states of changed keys, at most one per key and mark. Null: there are no marks.</summary>
    private List<UndoRecord>? _undoLog;

    private int _lastMark;

    private readonly record struct UndoRecord(BufferedKey Key, bool IsNew, Op Op, ByteString Value, int PreviousUndoIndex);

    public IReadOnlyCollection<BufferedKey> Keys => _keys;

    /// <summary>
    /// The key whose record decides about the whole transaction: the first one that was added. It remains the same even if that write is
    /// undone, because the application may already know it. Null: no key was added.
    /// </summary>
    public ByteString? Primary { get; private set; }

    public BufferedKey? Find(ByteString requestKey) => _keys.TryGetValue(new BufferedKey(requestKey), out var own) ? own : null;

    /// <exception cref="TxnTooLargeException">The transaction would be too large. The buffer has not changed.</exception>
    public void Put(ByteString requestKey, ByteString value)
    {
        var own = AddForChange(requestKey, value.Length);
        own.Op = own.Op is Op.Insert or Op.CheckNotExists ? Op.Insert : Op.Put;
        own.Value = value;
    }

    /// <summary>Writes a key that must not exist. If the transaction does not know whether the key exists, the commit checks it.</summary>
    /// <returns>False if the transaction knows that the key exists.</returns>
    /// <exception cref="TxnTooLargeException">The transaction would be too large. The buffer has not changed.</exception>
    public bool TryInsert(ByteString requestKey, ByteString value)
    {
        var isKnown = false;
        if (Find(requestKey) is { } known && (isKnown = known.TryRead(out var present)) && present is not null)
            return false;
        var own = AddForChange(requestKey, value.Length);
        own.Op = isKnown && own.Op != Op.CheckNotExists ? Op.Put : Op.Insert;
        own.Value = value;
        return true;
    }

    /// <exception cref="TxnTooLargeException">The transaction would be too large. The buffer has not changed.</exception>
    public void Delete(ByteString requestKey)
    {
        var own = AddForChange(requestKey, 0);
        own.Op = own.Op is Op.Insert or Op.CheckNotExists ? Op.CheckNotExists : Op.Del;
        own.Value = ByteString.Empty;
    }

    /// <summary>
    /// Adds a key that is locked and not written. The commit makes sure that no other transaction has written it since the snapshot.
    /// </summary>
    /// <exception cref="TxnTooLargeException">The transaction would be too large. The buffer has not changed.</exception>
    public BufferedKey Lock(ByteString requestKey) => Find(requestKey) ?? AddForChange(requestKey, 0);

    /// <summary>Checks that more keys fit into the transaction, before the client locks them at the stores.</summary>
    /// <param name="newKeys">The keys to add; none of them may be in the buffer.</param>
    /// <exception cref="TxnTooLargeException"/>
    public void CheckCapacity(IReadOnlyCollection<ByteString> newKeys) =>
        CheckLimits(_keys.Count + newKeys.Count, _bytes + newKeys.Sum(key => (long)key.Length));

    /// <param name="end">The exclusive end of the range; empty means no limit.</param>
    /// <returns>The keys in the range whose values the transaction knows without asking a store, in key order.</returns>
    public List<BufferedKey> Range(ByteString start, ByteString end)
    {
        if (_keys.Max is not { } last || ByteStringOrder.Instance.Compare(start, last.RequestKey) > 0)
            return [];
        return [.. _keys.GetViewBetween(new BufferedKey(start), last)
            .TakeWhile(own => end.IsEmpty || ByteStringOrder.Instance.Compare(own.RequestKey, end) < 0)
            .Where(own => own.TryRead(out _))];
    }

    /// <returns>A mark for <see cref="Restore"/>.</returns>
    public int Mark()
    {
        _undoLog ??= [];
        return _lastMark = _undoLog.Count;
    }

    /// <summary>
    /// Restores the state of the keys at the mark. Pessimistic locks and the primary key remain. Later marks become invalid.
    /// </summary>
    public void Restore(int mark)
    {
        for (var i = _undoLog!.Count - 1; i >= mark; i--)
        {
            var (own, isNew, op, value, previousUndoIndex) = _undoLog[i];
            _bytes += value.Length - own.Value.Length;
            (own.Op, own.Value, own.UndoIndex) = (op, value, previousUndoIndex);
            if (!isNew || own.IsLocked || own.RequestKey == Primary)
                continue;
            _keys.Remove(own);
            _bytes -= own.RequestKey.Length;
        }

        _undoLog.RemoveRange(mark, _undoLog.Count - mark);
        _lastMark = mark;
    }

    /// <summary>Removes all keys. <see cref="Primary"/> remains.</summary>
    public void Clear()
    {
        _keys.Clear();
        _undoLog = null;
    }

    private BufferedKey AddForChange(ByteString requestKey, int valueBytes)
    {
        var own = Find(requestKey);
        var changed = own ?? new BufferedKey(requestKey);
        var bytes = _bytes + Size(changed, valueBytes) - (own is null ? 0 : Size(own, own.Value.Length));
        CheckLimits(_keys.Count + (own is null ? 1 : 0), bytes);
        _bytes = bytes;
        if (_undoLog is not null && changed.UndoIndex < _lastMark)
        {
            _undoLog.Add(new UndoRecord(changed, own is null, changed.Op, changed.Value, changed.UndoIndex));
            changed.UndoIndex = _undoLog.Count - 1;
        }

        _keys.Add(changed);
        Primary ??= requestKey;
        return changed;
    }

    private void CheckLimits(int count, long bytes)
    {
        if (count > settings.MaxTransactionKeys || bytes > settings.MaxTransactionBytes)
            throw new TxnTooLargeException(
                $"the transaction would have {count} keys and {bytes} bytes; the limits are {settings.MaxTransactionKeys} keys and "
                    + $"{settings.MaxTransactionBytes} bytes: split it into several transactions");
    }

    private static long Size(BufferedKey own, int valueBytes) => own.RequestKey.Length + valueBytes;
}
