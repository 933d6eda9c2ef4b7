using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>Why a pessimistic transaction locks a key.</summary>
internal enum LockPurpose
{
    /// <summary>The new value may depend on anything that the transaction has read.</summary>
    Write,

    /// <summary>The application gets the value, and may use the key to guard others.</summary>
    Read,

    /// <summary>The key is a counter's shard. The application doesn't see its value, and it guards nothing.</summary>
    Add,
}

/// <summary>
/// The snapshot of a transaction, what was read from it, and the rules for locks that encounter newer commits
/// (docs/concepts/transactions.md, "The model"). Until the first read, the snapshot moves past such commits. Afterwards
/// it is fixed, and a call that would mix the two states is a conflict. One call that locks or begins a read at a time.
/// </summary>
internal sealed class TransactionSnapshot
{
    /// <summary>Enough for about 100,000 single keys.</summary>
    private const long MaxReadSetBytes = 32 << 20;

    private readonly TxnContext _context;

    /// <summary>The lock with the highest timestamp above the snapshot; null unless the snapshot is outdated.</summary>
    private (ByteString Key, ulong Timestamp)? _newerLock;

    /// <summary>The shards that were locked at a version above the fixed snapshot; null if none.</summary>
    private List<ByteString>? _newerShards;
    private ReadSet? _unvalidatedReads;
    private bool _isFixed;

    /// <param name="startTimestamp">0: the first call that needs a timestamp gets it.</param>
    public TransactionSnapshot(TxnContext context, ulong startTimestamp)
    {
        _context = context;
        Start = Hold(startTimestamp);
        Current = Start;
        Reads = new ReadSet(Math.Min(MaxReadSetBytes, context.Options.MaxTransactionBytes));
    }

    /// <summary>The first snapshot, whose timestamp identifies the transaction.</summary>
    public Snapshot Start { get; }

    public Snapshot Current { get; private set; }

    public ulong NewestTimestamp => Math.Max(Start.Timestamp, Current.Timestamp);

    /// <summary>The reads that a serializable commit validates.</summary>
    public ReadSet Reads { get; }

    /// <summary>The reads that the commit validates at any isolation level; null if none.</summary>
    public ReadSet? RequiredReads { get; private set; }

    /// <summary>Returns the set that records a read.</summary>
    public ReadSet ReadsOf(bool isValidated) => isValidated ? Reads : _unvalidatedReads ??= new(MaxReadSetBytes);

    public void Require(ReadRange range)
    {
        RequiredReads ??= new ReadSet(MaxReadSetBytes);
        RequiredReads.Add(range);
    }

    /// <summary>
    /// Returns whether a commit above the snapshot makes a lock fail. Otherwise it gets the latest value.
    /// </summary>
    public bool MustBeUnchanged(ByteString key, LockPurpose purpose) =>
        _isFixed && (purpose == LockPurpose.Write || Reads.Contains(key) || _unvalidatedReads?.Contains(key) == true);

    public void NoteLock(ByteString key, AcquiredLock taken, LockPurpose purpose)
    {
        if (taken.ForUpdateTs <= (_newerLock?.Timestamp ?? Current.Timestamp))
            return;
        if (_isFixed && purpose == LockPurpose.Add)
            (_newerShards ??= []).Add(key);
        else
            _newerLock = (key, taken.ForUpdateTs);
    }

    /// <summary>Fixes <see cref="Current"/> for a read of keys that the transaction has not locked.</summary>
    /// <param name="scanned">The range of a scan; null for single keys.</param>
    /// <exception cref="WriteConflictException">The snapshot is outdated, and cannot move.</exception>
    public async ValueTask BeginReadAsync(ReadRange? scanned, CancellationToken cancellation)
    {
        await RefreshIfUnreadAsync(cancellation).ConfigureAwait(false);
        if (_newerLock is { } newer)
            throw Conflict(newer.Key);
        if (scanned is { } range && _newerShards?.Find(range.Contains) is { } shard)
            throw Conflict(shard);
        _isFixed = true;
    }

    public async ValueTask RefreshIfUnreadAsync(CancellationToken cancellation)
    {
        if (_isFixed || _newerLock is not { } newer)
            return;
        var call = _context.Start("creating a snapshot", RetrySafety.Read, cancellation);
        var now = await _context.TimestampAsync(call).ConfigureAwait(false);
        // A store may have chosen a commit timestamp that PD has not reached yet.
        while (now < newer.Timestamp)
        {
            await call.PauseAsync(BackoffKind.Contention).ConfigureAwait(false);
            call.ThrowIfEnded();
            now = await _context.TimestampAsync(call).ConfigureAwait(false);
        }

        MoveTo(now);
    }

    /// <summary>Replaces a snapshot from which nothing was read.</summary>
    /// <param name="timestamp">0: the first read determines it.</param>
    public void MoveTo(ulong timestamp)
    {
        if (Current != Start)
            Release(Current);
        var cache = Current.Cache;
        Current = Hold(timestamp);
        Current.Cache = cache;
        _newerLock = null;
    }

    public void Free()
    {
        Reads.Clear();
        RequiredReads = null;
        _unvalidatedReads = null;
        if (Current != Start)
            Release(Current);
        Release(Start);
    }

    /// <summary>Returns a snapshot that is protected from GC.</summary>
    private Snapshot Hold(ulong timestamp)
    {
        if (timestamp != 0)
            _context.SafePoints.Hold(timestamp);
        return new Snapshot(_context, timestamp);
    }

    private void Release(Snapshot snapshot)
    {
        snapshot.Cache = null;
        snapshot.Dispose();
        _context.SafePoints.Release(snapshot.Timestamp);
    }

    private WriteConflictException Conflict(ByteString requestKey)
    {
        var key = _context.Keys.ToUserKey(requestKey).ToArray();
        return new WriteConflictException(
            $"the call that locked key {KeyText.Brief(key)} encountered a commit that is newer than this "
                + "transaction's earlier reads, so further reads would be outdated: run it again, "
                + "and lock keys before the first read",
            key,
            conflictTimestamp: 0
        );
    }
}
