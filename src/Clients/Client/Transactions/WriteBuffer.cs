using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Transactions;

/// <summary>A key that a transaction writes or locks, and what it is going to do with the key.</summary>
internal sealed class BufferedKey(ByteString requestKey)
{
    /// <summary>Never changes while the key is in a buffer.</summary>
    public ByteString RequestKey { get; set; } = requestKey;

    /// <summary>
    /// The operation: Put, Insert, Del or CheckNotExists; Lock for a key that is locked and not written.
    /// </summary>
    public Op Op { get; set; } = Op.Lock;

    public ByteString Value { get; set; } = ByteString.Empty;

    /// <summary>What the key must hold before the transaction; null if anything.</summary>
    public KeyCondition? Condition { get; set; }

    /// <summary>
    /// True if the transaction has locked the key. The key then stays in the buffer even if its writes are undone.
    /// </summary>
    public bool IsLocked { get; set; }

    /// <summary>The key's lock at its store; null in an optimistic transaction until it commits.</summary>
    public AcquiredLock? Taken { get; set; }

    /// <summary>
    /// True if a retry has locked the key, and the application has not. Reads still use the snapshot.
    /// </summary>
    public bool IsOnlyReserved { get; set; }

    public bool IsWritten => Op != Op.Lock;

    /// <summary>The index of the key's last record in the buffer's undo log; negative if there is none.</summary>
    public int UndoIndex { get; set; } = -1;

    /// <summary>True if the transaction can read the key without asking a store.</summary>
    public bool IsKnown => IsWritten || (Taken is not null && !IsOnlyReserved);

    /// <summary>The value that the transaction reads if <see cref="IsKnown"/>; null if the key is absent.</summary>
    public ByteString? KnownValue =>
        Op switch
        {
            Op.Put or Op.Insert => Value,
            Op.Lock => Taken?.Value,
            _ => null,
        };

    /// <summary>
    /// Returns the mutation for the prewrite. A check becomes a lock with an assertion. Without a lock, another
    /// transaction could write the key between the check and the commit.
    /// </summary>
    public Mutation ToMutation() =>
        Op == Op.CheckNotExists
            ? new Mutation
            {
                Op = Op.Lock,
                Key = RequestKey,
                Assertion = Assertion.NotExist,
                Condition = Condition?.Expected,
            }
            : new Mutation
            {
                Op = Op,
                Key = RequestKey,
                Value = Value,
                Condition = Condition?.Expected,
            };
}

/// <summary>A transaction's own view of a key at one point in time.</summary>
/// <param name="Value">Null if the key is absent.</param>
internal readonly record struct BufferedValue(ByteString RequestKey, ByteString? Value);

/// <summary>A write of one key, as the application names it.</summary>
/// <param name="Op">Put, Insert or Del.</param>
/// <param name="Condition">What the transaction would have to read from the key before this write.</param>
internal readonly record struct KeyWrite(
    Op Op,
    TikvBytes Key,
    TikvBytes Value = default,
    KeyCondition? Condition = null
);

/// <summary>A <see cref="KeyWrite"/> in the form of requests.</summary>
internal readonly record struct RequestWrite(Op Op, ByteString Key, ByteString Value, KeyCondition? Condition);

/// <summary>
/// The keys that a transaction writes or locks, in key order. A write that exceeds the limits throws a
/// <see cref="TxnTooLargeException"/>, and changes nothing. One caller at a time.
/// </summary>
internal sealed class WriteBuffer(TikvClientOptions settings)
{
    private static readonly Comparer<BufferedKey> KeyOrder = Comparer<BufferedKey>.Create(
        (a, b) => KeyRanges.Compare(a.RequestKey, b.RequestKey)
    );

    private readonly SortedSet<BufferedKey> _keys = new(KeyOrder);
    private readonly BufferedKey _sought = new(ByteString.Empty);
    private long _bytes;

    /// <summary>The earlier states of changed keys, at most one per key and savepoint.</summary>
    private readonly List<UndoRecord> _undoLog = [];

    /// <summary>The valid savepoints, each with the length that the undo log had then.</summary>
    private readonly List<(Savepoint Savepoint, int Mark)> _savepoints = [];

    private readonly record struct UndoRecord(
        BufferedKey Key,
        bool IsNew,
        Op Op,
        ByteString Value,
        KeyCondition? Condition,
        int PreviousUndoIndex
    );

    public IReadOnlyCollection<BufferedKey> Keys => _keys;

    /// <summary>
    /// The key whose record decides about the whole transaction: the first one that was added. It remains the same even
    /// if that write is undone, because the application may already know it. Null: no key was added.
    /// </summary>
    public ByteString? Primary { get; private set; }

    public BufferedKey? Find(ByteString requestKey)
    {
        _sought.RequestKey = requestKey;
        return _keys.TryGetValue(_sought, out var own) ? own : null;
    }

    public void Put(ByteString requestKey, ByteString value)
    {
        var own = AddForChange(requestKey, value.Length);
        own.Op = own.Op is Op.Insert or Op.CheckNotExists ? Op.Insert : Op.Put;
        own.Value = value;
    }

    /// <summary>
    /// Writes a key that must not exist. If the transaction does not know whether the key exists, the commit checks it.
    /// </summary>
    /// <returns>False if the transaction knows that the key exists.</returns>
    public bool TryInsert(ByteString requestKey, ByteString value)
    {
        var known = Find(requestKey);
        if (known?.KnownValue is not null)
            return false;
        var isKnown = known is { IsKnown: true };
        var own = AddForChange(requestKey, value.Length);
        own.Op = isKnown && own.Op != Op.CheckNotExists ? Op.Put : Op.Insert;
        own.Value = value;
        return true;
    }

    public void Delete(ByteString requestKey)
    {
        var own = AddForChange(requestKey, 0);
        own.Op = own.Op is Op.Insert or Op.CheckNotExists ? Op.CheckNotExists : Op.Del;
        own.Value = ByteString.Empty;
    }

    /// <summary>Deletes distinct keys: all of them, or none.</summary>
    public void DeleteAll(List<ByteString> requestKeys)
    {
        CheckRoomFor(requestKeys);
        requestKeys.ForEach(Delete);
    }

    /// <summary>Puts, inserts and deletes distinct keys: all of them, or none.</summary>
    /// <returns>
    /// A write that is known to fail, by its condition or because it inserts a key that exists; null if everything is
    /// written.
    /// </returns>
    public RequestWrite? WriteAll(List<RequestWrite> writes)
    {
        var count = _keys.Count;
        var bytes = _bytes;
        foreach (var write in writes)
        {
            var own = Find(write.Key);
            if (own is { IsKnown: true } && !Permits(own.KnownValue, write))
                return write;
            count += own is null ? 1 : 0;
            bytes += own is null
                ? write.Key.Length + write.Value.Length
                : Math.Max(0, write.Value.Length - own.Value.Length);
        }

        CheckLimits(count, bytes);
        foreach (var write in writes)
        {
            var isChecked = write.Condition is null || Find(write.Key) is { IsKnown: true };
            if (write.Op == Op.Del)
                Delete(write.Key);
            else if (write.Op == Op.Put)
                Put(write.Key, write.Value);
            else
                TryInsert(write.Key, write.Value);
            if (!isChecked)
                Find(write.Key)!.Condition = write.Condition;
        }

        return null;

        static bool Permits(ByteString? value, RequestWrite write) =>
            write.Condition?.Expected.HoldsFor(value) != false && (write.Op != Op.Insert || value is null);
    }

    /// <summary>
    /// Marks a key from <see cref="FindUnlocked"/> as locked. The commit ensures that it has not changed.
    /// </summary>
    /// <param name="taken">Null in an optimistic transaction.</param>
    public void Lock(ByteString requestKey, AcquiredLock? taken)
    {
        var own = Find(requestKey) ?? AddForChange(requestKey, 0);
        own.IsLocked = true;
        own.Taken = taken;
    }

    /// <summary>Returns those of the keys that are not locked yet, each once.</summary>
    /// <exception cref="TxnTooLargeException">The transaction would be too large with these keys.</exception>
    public List<ByteString> FindUnlocked(IEnumerable<ByteString> requestKeys)
    {
        var unlocked = requestKeys.Distinct().Where(key => Find(key) is not { IsLocked: true }).ToList();
        CheckRoomFor(unlocked);
        return unlocked;
    }

    /// <summary>Returns the keys in a range, in the order of a scan.</summary>
    public IEnumerable<BufferedKey> KeysIn(ReadRange range, bool isReverse = false)
    {
        if (_keys.Max is not { } last)
            return [];
        var upper = KeyRanges.IsBelow(range.End, last.RequestKey) ? new BufferedKey(range.End) : last;
        if (KeyRanges.Compare(range.Start, upper.RequestKey) > 0)
            return [];
        var view = _keys.GetViewBetween(new BufferedKey(range.Start), upper);
        return (isReverse ? view.Reverse() : view).Where(own => !KeyRanges.IsBelow(range.End, own.RequestKey));
    }

    /// <summary>
    /// Returns what the transaction knows of a range without asking a store, as far as a scan can get in it.
    /// </summary>
    public List<BufferedValue> KnownValuesIn(ReadRange range, ScanOptions scan)
    {
        var values = new List<BufferedValue>();
        var left = scan.Limit ?? long.MaxValue;
        foreach (var own in KeysIn(range, scan.Reverse).Where(own => own.IsKnown))
        {
            values.Add(new BufferedValue(own.RequestKey, own.KnownValue));
            if (own.KnownValue is not null && --left == 0)
                break;
        }

        return values;
    }

    public Savepoint SetSavepoint()
    {
        var savepoint = new Savepoint();
        _savepoints.Add((savepoint, _undoLog.Count));
        return savepoint;
    }

    /// <inheritdoc cref="ITransaction.RollBackTo"/>
    public void RollBackTo(Savepoint savepoint)
    {
        var index = _savepoints.FindLastIndex(own => own.Savepoint == savepoint);
        if (index < 0)
            throw new ArgumentException(
                "the savepoint belongs to another transaction, "
                    + "or the transaction has since returned to an earlier savepoint",
                nameof(savepoint)
            );
        _savepoints.RemoveRange(index + 1, _savepoints.Count - index - 1);
        var mark = _savepoints[index].Mark;
        for (var i = _undoLog.Count - 1; i >= mark; i--)
        {
            var (own, isNew, op, value, condition, previousUndoIndex) = _undoLog[i];
            _bytes += value.Length - own.Value.Length;
            own.Op = op;
            own.Value = value;
            own.Condition = condition;
            own.UndoIndex = previousUndoIndex;
            if (!isNew || own.IsLocked || own.RequestKey == Primary)
                continue;
            _keys.Remove(own);
            _bytes -= own.RequestKey.Length;
        }

        _undoLog.RemoveRange(mark, _undoLog.Count - mark);
    }

    /// <summary>Removes all keys. <see cref="Primary"/> remains.</summary>
    public void Clear()
    {
        _keys.Clear();
        _undoLog.Clear();
    }

    private BufferedKey AddForChange(ByteString requestKey, int valueBytes)
    {
        var own = Find(requestKey);
        var changed = own ?? new BufferedKey(requestKey);
        var bytes = _bytes + Size(changed, valueBytes) - (own is null ? 0 : Size(own, own.Value.Length));
        CheckLimits(_keys.Count + (own is null ? 1 : 0), bytes);
        _bytes = bytes;
        if (_savepoints.Count > 0 && changed.UndoIndex < _savepoints[^1].Mark)
        {
            _undoLog.Add(new(changed, own is null, changed.Op, changed.Value, changed.Condition, changed.UndoIndex));
            changed.UndoIndex = _undoLog.Count - 1;
        }

        _keys.Add(changed);
        Primary ??= requestKey;
        return changed;
    }

    /// <exception cref="TxnTooLargeException">No transaction may be this large.</exception>
    public void CheckLimits(int count, long bytes)
    {
        if (count > settings.MaxTransactionKeys || bytes > settings.MaxTransactionBytes)
            throw new TxnTooLargeException(
                $"the transaction would have at least {count} keys and {bytes} bytes; "
                    + $"the limits are {settings.MaxTransactionKeys} keys and {settings.MaxTransactionBytes} bytes: "
                    + "split it into several transactions"
            );
    }

    private void CheckRoomFor(List<ByteString> requestKeys)
    {
        var added = requestKeys.FindAll(key => Find(key) is null);
        CheckLimits(_keys.Count + added.Count, _bytes + added.Sum(key => (long)key.Length));
    }

    private static long Size(BufferedKey own, int valueBytes) => own.RequestKey.Length + valueBytes;
}
