using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage.Caching;
using TiKvActors.Storage.Data;

namespace TiKvActors.Storage.Mvcc;

/// <summary>A write record and the timestamp in its key.</summary>
internal readonly record struct CommittedWrite(ulong CommitTs, WriteRecord Write);

/// <summary>
/// Reads the records of single keys from a snapshot. All keys are region keys. Not thread-safe. Dispose it before its
/// snapshot. Compare TiKV's src/storage/mvcc/reader/reader.rs.
/// </summary>
/// <param name="memoryLocks">
/// The pessimistic locks that the region's leader has in memory, by region key. The dictionary must not change while
/// the reader is in use.
/// </param>
internal sealed partial class MvccReader(
    IDataSnapshot snapshot,
    IReadOnlyDictionary<ByteString, LockRecord>? memoryLocks = null
) : IDisposable
{
    private IForwardCursor? _writes;

    /// <summary>
    /// The first and last key that the caller will read; null if unknown. With bounds, the reader never passes rows
    /// after the last key, such as many deleted ones.
    /// </summary>
    public (ByteString First, ByteString Last)? Bounds { get; init; }

    /// <summary>Write records that are known without reading the snapshot; null if none.</summary>
    public RecentWriteFilter? RecentWriteFilter { get; init; }

    /// <summary>Locks that are known without reading the snapshot; null if none.</summary>
    public KnownLocks? KnownLocks { get; init; }

    /// <summary>True if the keys are known to have no locks in the snapshot.</summary>
    public bool HasNoLocks { get; init; }

    /// <summary>The region's ranges without values; null if unknown.</summary>
    public EmptyRangeCache? Cleared { get; init; }

    /// <summary>Starts a forward scan of [start, end) in a region, without values. The caller disposes of it.</summary>
    public SnapshotScanner ScanKeys(
        ReadView view,
        ulong regionId,
        ByteString start,
        ByteString end,
        uint expectedKeys
    ) =>
        new(
            snapshot,
            view,
            start.Span,
            end.Span,
            keysOnly: true,
            expectedKeys: expectedKeys,
            cleared: Cleared,
            appliedIndex: snapshot.ReadApplyState(regionId)?.AppliedIndex ?? 0
        );

    public LockRecord? ReadLock(ReadOnlySpan<byte> key)
    {
        if (memoryLocks is { Count: > 0 } && memoryLocks.TryGetValue(ByteString.CopyFrom(key), out var held))
            return held;
        if (KnownLocks is { } known && known.TryFind(key, out var written))
            return written;
        return snapshot.Get(ColumnFamily.Lock, key) is { } stored ? LockRecord.Decode(key, stored) : null;
    }

    /// <summary>
    /// Returns the locks on keys in [start, end) in ascending order. An empty end means no upper bound.
    /// </summary>
    public IEnumerable<(ByteString Key, LockRecord Lock)> ReadLocks(ByteString start, ByteString end)
    {
        var held = new Queue<KeyValuePair<ByteString, LockRecord>>(
            (memoryLocks ?? Enumerable.Empty<KeyValuePair<ByteString, LockRecord>>())
                .Where(l => RegionKeys.Contains(start.Span, end.Span, l.Key.Span))
                .OrderBy(l => l.Key, Comparer<ByteString>.Create((a, b) => a.Span.SequenceCompareTo(b.Span)))
        );
        using var cursor = snapshot.OpenCursor(ColumnFamily.Lock, start.Span, end.Span);
        for (cursor.SeekToFirst(); cursor.Valid; cursor.Next())
        {
            while (held.TryPeek(out var next) && next.Key.Span.SequenceCompareTo(cursor.Key) < 0)
            {
                held.Dequeue();
                yield return (next.Key, next.Value);
            }

            var stored = LockRecord.Decode(cursor.Key, cursor.Value);
            if (held.TryPeek(out var same) && same.Key.Span.SequenceEqual(cursor.Key))
            {
                held.Dequeue();
                // The lock in memory is newer, unless its transaction has prewritten the key meanwhile.
                if (stored.Kind == LockKind.Pessimistic)
                    stored = same.Value;
            }
            yield return (ByteString.CopyFrom(cursor.Key), stored);
        }
        foreach (var (key, record) in held)
            yield return (key, record);
    }

    /// <summary>
    /// Returns the newest record of the key, of any kind, with a commit timestamp of at most
    /// <paramref name="maxCommitTs"/>.
    /// </summary>
    public CommittedWrite? SeekWrite(ReadOnlySpan<byte> key, ulong maxCommitTs) => Current(Seek(key, maxCommitTs), key);

    /// <summary>Returns what a reader with the given view sees of the key.</summary>
    public MvccGetResult Read(ReadOnlySpan<byte> key, ReadView view)
    {
        if (view.SeesLocks && !HasNoLocks && ReadLock(key) is { } found)
        {
            switch (view.EffectOf(key, found))
            {
                case LockCheckResult.Blocks:
                    return MvccGetResult.Failed(view.ErrorOf(key, found));
                case LockCheckResult.ReadThrough:
                    return new MvccGetResult(ReadLockedValue(snapshot, key, found));
            }
        }

        return snapshot.FindCached(key) is { } cached && cached.NewestTs <= view.Timestamp
            ? new MvccGetResult(cached.Value, cached.CommitTs)
            : ReadCommitted(key, view);
    }

    private MvccGetResult ReadCommitted(ReadOnlySpan<byte> key, ReadView view)
    {
        var writes = Seek(key, ulong.MaxValue);
        if (!VersionSeeker.IsAt(writes, key))
            return MvccGetResult.Nothing;
        var newest = MvccKeys.TimestampOf(writes.Key);
        if (newest > view.Timestamp)
        {
            return view.Isolation == IsolationLevel.RccheckTs
                ? MvccGetResult.Failed(view.NewerVersionError(key, newest))
                : ReadAt(key, view.Timestamp);
        }

        // A GC fence hides a value only from some readers.
        if (!VersionSeeker.MoveToPut(writes, key, ReadView.Latest, out var last))
            return last.IsNewestFor(ReadView.Latest) ? MvccGetResult.Nothing : ReadAt(key, view.Timestamp);
        var record = new CachedRecord(ReadValue(snapshot, key, last), MvccKeys.TimestampOf(writes.Key), newest);
        if (view.FillsCache)
            snapshot.Cache(key, record);
        return new MvccGetResult(record.Value, record.CommitTs);
    }

    private MvccGetResult ReadAt(ReadOnlySpan<byte> key, ulong timestamp)
    {
        var writes = Seek(key, timestamp);
        return VersionSeeker.IsAt(writes, key) && VersionSeeker.MoveToPut(writes, key, timestamp, out var put)
            ? new MvccGetResult(ReadValue(snapshot, key, put), MvccKeys.TimestampOf(writes.Key))
            : MvccGetResult.Nothing;
    }

    /// <summary>Returns the value that a put has written.</summary>
    /// <exception cref="CorruptionException">The value is neither in the record nor in the default CF.</exception>
    public ByteString ReadValue(ReadOnlySpan<byte> key, WriteRecord put) =>
        put.ShortValue ?? ReadLongValue(snapshot, key, put.StartTs);

    private static ByteString ReadValue(IDataSnapshot snapshot, ReadOnlySpan<byte> key, WriteRef put) =>
        put.IsValueInDefault ? ReadLongValue(snapshot, key, put.StartTs) : ByteString.CopyFrom(put.ShortValue);

    /// <summary>
    /// Returns the value that the lock's transaction has put; null if the transaction deletes the key.
    /// </summary>
    internal static ByteString? ReadLockedValue(IDataSnapshot snapshot, ReadOnlySpan<byte> key, LockRecord found) =>
        found.Kind == LockKind.Put ? found.ShortValue ?? ReadLongValue(snapshot, key, found.StartTs) : null;

    private static ByteString ReadLongValue(IDataSnapshot snapshot, ReadOnlySpan<byte> key, ulong startTs)
    {
        var versioned = MvccKeys.Versioned(key, startTs);
        return snapshot.Get(ColumnFamily.Default, versioned) is { } stored
            ? UnsafeByteOperations.UnsafeWrap(stored)
            : throw MissingValue(versioned);
    }

    internal static CorruptionException MissingValue(ReadOnlySpan<byte> versioned) =>
        new("data (default)", versioned, "a committed value is missing");

    public void Dispose() => _writes?.Dispose();

    private IForwardCursor Seek(ReadOnlySpan<byte> key, ulong timestamp)
    {
        _writes ??= Bounds is { } bounds
            ? snapshot.OpenVersionCursor(bounds.First.Span, AfterVersionsOf(bounds.Last.Span))
            : snapshot.OpenVersionCursor([], []);
        _writes.Seek(MvccKeys.Versioned(key, timestamp));
        return _writes;
    }

    private static byte[] AfterVersionsOf(ReadOnlySpan<byte> key) => [.. MvccKeys.Versioned(key, 0), 0];
}
