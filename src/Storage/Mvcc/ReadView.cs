using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Storage.Mvcc;

/// <summary>The effect of a lock on a reader.</summary>
internal enum LockCheckResult
{
    /// <summary>The reader ignores the lock and reads the committed data.</summary>
    None,

    /// <summary>
    /// The lock's transaction is committed below the reader's timestamp, so the reader takes the value from the lock.
    /// </summary>
    ReadThrough,

    /// <summary>The lock's transaction may still commit below the reader's timestamp, so the read fails.</summary>
    Blocks,
}

/// <summary>
/// The timestamp and isolation level of a reader, and the transactions whose outcome it knows. Immutable.
/// </summary>
internal sealed class ReadView
{
    /// <summary>The timestamp for reading the newest committed version.</summary>
    public const ulong Latest = ulong.MaxValue;

    private readonly HashSet<ulong>? _resolved;
    private readonly HashSet<ulong>? _committed;
    private readonly bool _isStale;

    /// <param name="context">Contains the isolation level, and the transactions whose outcome the reader knows.</param>
    /// <param name="needsCommitTs">
    /// Whether the reader needs the commit timestamps of the values. Locks don't contain them, so such a reader never
    /// takes a value from a lock.
    /// </param>
    public ReadView(ulong timestamp, Context? context = null, bool needsCommitTs = false)
    {
        Timestamp = timestamp;
        Isolation = context?.IsolationLevel ?? IsolationLevel.Si;
        FillsCache = context?.NotFillCache != true;
        _isStale = context?.StaleRead == true;
        if (context is { ResolvedLocks.Count: > 0 })
            _resolved = context.ResolvedLocks.ToHashSet(SeededHashComparer.Instance);
        if (context is { CommittedLocks.Count: > 0 } && !needsCommitTs)
            _committed = context.CommittedLocks.ToHashSet(SeededHashComparer.Instance);
    }

    public ulong Timestamp { get; }

    public IsolationLevel Isolation { get; }

    /// <summary>False if the values that the reader gets should not be cached.</summary>
    public bool FillsCache { get; }

    /// <summary>
    /// False if the reader ignores all locks. Isolation level RC always does. So does a stale read, because the
    /// transactions that hold locks commit above its timestamp.
    /// </summary>
    public bool SeesLocks => Isolation != IsolationLevel.Rc && !_isStale;

    public LockCheckResult EffectOf(ReadOnlySpan<byte> regionKey, LockRecord found)
    {
        if (
            !SeesLocks
            || found.Kind is LockKind.Lock or LockKind.Pessimistic
            || _resolved?.Contains(found.StartTs) == true
        )
            return LockCheckResult.None;
        if (Isolation == IsolationLevel.Si)
        {
            if (found.StartTs > Timestamp || found.MinCommitTs > Timestamp)
                return LockCheckResult.None;
            // A read of the newest version ignores a lock on its transaction's primary key: while that lock exists, the
            // transaction isn't committed.
            if (
                Timestamp == Latest
                && !found.UseAsyncCommit
                && found.Primary.Span.SequenceEqual(Memcomparable.Decode(regionKey))
            )
                return LockCheckResult.None;
        }
        return _committed?.Contains(found.StartTs) == true ? LockCheckResult.ReadThrough : LockCheckResult.Blocks;
    }

    public KeyError ErrorOf(ReadOnlySpan<byte> regionKey, LockRecord found) =>
        Isolation == IsolationLevel.RccheckTs
            ? NewerVersion(regionKey, new WriteConflict { ConflictTs = found.StartTs, Primary = found.Primary })
            : new KeyError { Locked = found.ToLockInfo(regionKey) };

    /// <summary>
    /// Returns the error for a reader with isolation level RCCheckTS when the key has a version above its timestamp.
    /// </summary>
    public KeyError NewerVersionError(ReadOnlySpan<byte> regionKey, ulong commitTs) =>
        NewerVersion(regionKey, new WriteConflict { ConflictCommitTs = commitTs });

    private KeyError NewerVersion(ReadOnlySpan<byte> regionKey, WriteConflict conflict)
    {
        conflict.StartTs = Timestamp;
        conflict.Key = UnsafeByteOperations.UnsafeWrap(Memcomparable.Decode(regionKey));
        conflict.Reason = WriteConflict.Types.Reason.RcCheckTs;
        return new KeyError
        {
            Conflict = conflict,
            Retryable = $"key {KeyText.Brief(conflict.Key.Span)} has changed since timestamp {Timestamp}",
        };
    }
}
