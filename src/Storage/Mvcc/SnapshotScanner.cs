using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage.Data;

namespace TiKvActors.Storage.Mvcc;

/// <summary>
/// Scans the keys in [start, end) in either direction, as a reader with the given view sees them. Returns the keys that
/// have a value and those whose read fails. Bounds are region keys; an empty end means no upper bound. Not thread-safe.
/// Dispose it before its snapshot. Compare TiKV's src/storage/mvcc/reader/scanner.
/// </summary>
/// <remarks>
/// Column family lock has few rows, but many tombstones, which a cursor has to pass on its way to the next lock. So the
/// scanner first reads a window of keys from the write CF, and then looks for locks only within that window.
/// </remarks>
internal sealed class SnapshotScanner : IDisposable
{
    private const int MaxWindowKeys = 512;
    private const int MaxWindowBytes = 64 << 10;

    // The initial capacity is small, because most scans read few and short keys.
    private const int FirstWindowKeys = 64;
    private const int UsualKeyBytes = 48;

    private readonly IDataSnapshot _snapshot;
    private readonly ReadView _view;
    private readonly bool _isReverse;
    private readonly bool _keysOnly;
    private readonly bool _fillCache;
    private readonly DefaultCfReader _values;
    private IRangeCursor _writes;

    // The rest of the range, which is not yet in the window.
    private byte[] _start;
    private byte[] _end;
    private bool _isLastWindow;

    private readonly List<(int KeyStart, int KeyEnd, MvccGetResult Row)> _window;
    private int _windowKeys;
    private int _next;
    private IRangeCursor? _locks;

    // Null after the last lock in the window.
    private byte[]? _nextLock;

    // The keys of the window. After them comes the current key if it has only a lock.
    private byte[] _keys;
    private int _keyStart;
    private int _keyEnd;

    /// <summary>Null if the scan may not skip empty ranges.</summary>
    private readonly EmptyRangeTracker? _emptyRanges;
    private readonly bool _looksForLocks;

    /// <param name="expectedKeys">
    /// The number of keys to read at first. Keys that the caller doesn't take are read unnecessarily.
    /// </param>
    /// <param name="cleared">The region's ranges without values; null if unknown.</param>
    /// <param name="appliedIndex">
    /// The region's applied index in the snapshot, or a lower one. Only used with <paramref name="cleared"/>.
    /// </param>
    public SnapshotScanner(
        IDataSnapshot snapshot,
        ReadView view,
        ReadOnlySpan<byte> start,
        ReadOnlySpan<byte> end,
        bool isReverse = false,
        bool keysOnly = false,
        bool fillCache = true,
        uint expectedKeys = uint.MaxValue,
        EmptyRangeCache? cleared = null,
        ulong appliedIndex = 0
    )
    {
        _snapshot = snapshot;
        _view = view;
        _isReverse = isReverse;
        _keysOnly = keysOnly;
        _fillCache = fillCache;
        _looksForLocks = view.SeesLocks && cleared?.HasNoLocks(appliedIndex) != true;
        // Other reads must not skip empty ranges, because they don't stop at the locks that represent deletions
        // missing in their snapshot.
        if (
            view is { Isolation: IsolationLevel.Si, SeesLocks: true, Timestamp: not ReadView.Latest }
            && cleared is not null
        )
            _emptyRanges = new EmptyRangeTracker(cleared, view.Timestamp, appliedIndex, isReverse);
        _start = start.ToArray();
        _end = end.ToArray();
        _windowKeys = (int)Math.Clamp(expectedKeys, 1, MaxWindowKeys);
        var capacity = Math.Min(_windowKeys, FirstWindowKeys);
        _window = new(capacity);
        _keys = new byte[capacity * UsualKeyBytes];
        _values = new DefaultCfReader(snapshot, _start, _end, isReverse, fillCache);
        var first = isReverse ? _end : _start;
        _writes = OpenWrites(_emptyRanges?.Begin(first) ?? first);
    }

    /// <summary>The region key of the current row; valid until the next move.</summary>
    public ReadOnlySpan<byte> Key => _keys.AsSpan(_keyStart, _keyEnd - _keyStart);

    /// <summary>The current row, with a value or an error.</summary>
    public MvccGetResult Row { get; private set; }

    /// <summary>The number of keys looked at, whether they have a visible value or not.</summary>
    public long KeysPassed { get; private set; }

    public ScanStopReason MoveNext(int maxKeys = int.MaxValue)
    {
        for (; maxKeys > 0; maxKeys--)
        {
            if (!PassKey())
                return ScanStopReason.End;
            KeysPassed++;
            if (Row.Value is not null || Row.Error is not null)
                return ScanStopReason.Row;
        }
        return ScanStopReason.Paused;
    }

    public void Dispose()
    {
        _writes.Dispose();
        _values.Dispose();
        _locks?.Dispose();
        _emptyRanges?.Finish();
    }

    private bool PassKey()
    {
        while (_next == _window.Count && _nextLock is null)
        {
            if (_isLastWindow)
                return false;
            ReadWindow();
        }
        var hasWrite = _next < _window.Count;
        var hasLock = _nextLock is not null;
        if (hasWrite && hasLock)
        {
            var (start, end, _) = _window[_next];
            var order = _keys.AsSpan(start, end - start).SequenceCompareTo(_nextLock);
            hasWrite = order == 0 || order < 0 != _isReverse;
            hasLock = order == 0 || !hasWrite;
        }
        var row = MvccGetResult.Nothing;
        if (hasWrite)
            (_keyStart, _keyEnd, row) = _window[_next++];
        else
            SetKey(_nextLock, _window.Count == 0 ? 0 : _window[^1].KeyEnd);
        if (!hasLock || !TakeLock())
            Row = row;
        return true;
    }

    private void ReadWindow()
    {
        _window.Clear();
        _next = 0;
        _keyStart = _keyEnd = 0;
        for (
            var valueBytes = 0;
            _window.Count < _windowKeys && _keyEnd + valueBytes < MaxWindowBytes && _writes.Valid;

        )
        {
            if (_emptyRanges is { MaySkip: true } && _emptyRanges.TrySkip(_writes.Key) is { } bound)
            {
                var skipped = _writes;
                _writes = OpenWrites(bound);
                skipped.Dispose();
                _values.NoteGap();
                continue;
            }
            SetKey(MvccKeys.RegionKeyOf(_writes.Key), _keyEnd);
            var newest = MvccKeys.TimestampOf(_writes.Key);
            var row = _isReverse ? ReadWritesFromOldest(ref newest) : ReadWrites();
            _window.Add((_keyStart, _keyEnd, row));
            valueBytes += row.Value?.Length ?? 0;
            if (_isReverse)
                VersionSeeker.MoveToPreviousKey(_writes, Key);
            else
                VersionSeeker.MoveToNextKey(_writes, Key);
            _emptyRanges?.Note(Key, row.Value is not null, newest);
        }
        _windowKeys = Math.Min(_windowKeys * 2, MaxWindowKeys);
        _isLastWindow = !_writes.Valid;
        if (_looksForLocks)
            SeekLocks();
    }

    /// <summary>Opens a cursor for the keys from a bound on. A seek would pass tombstones on the other side.</summary>
    private IRangeCursor OpenWrites(byte[] bound)
    {
        var cursor = _isReverse
            ? _snapshot.OpenCursor(ColumnFamily.Write, _start, bound, _fillCache)
            : _snapshot.OpenCursor(ColumnFamily.Write, bound, _end, _fillCache);
        ToStart(cursor);
        return cursor;
    }

    private void SeekLocks()
    {
        _locks?.Dispose();
        // The boundary between two windows: the first key of the next window in a forward scan, the last key of this
        // window in a reverse scan.
        byte[]? boundary = null;
        if (!_isLastWindow)
            boundary = _isReverse ? Key.ToArray() : MvccKeys.RegionKeyOf(_writes.Key).ToArray();
        _locks = _isReverse
            ? _snapshot.OpenCursor(ColumnFamily.Lock, boundary ?? _start, _end, _fillCache)
            : _snapshot.OpenCursor(ColumnFamily.Lock, _start, boundary ?? _end, _fillCache);
        if (_isReverse)
            _end = boundary ?? _end;
        else
            _start = boundary ?? _start;
        ToStart(_locks);
        _nextLock = _locks.Valid ? _locks.Key.ToArray() : null;
    }

    /// <returns>True if the lock determines what the reader sees of the key.</returns>
    private bool TakeLock()
    {
        var found = LockRecord.Decode(_nextLock, _locks!.Value);
        Move(_locks);
        _nextLock = _locks.Valid ? _locks.Key.ToArray() : null;
        switch (_view.EffectOf(Key, found))
        {
            case LockCheckResult.Blocks:
                Row = MvccGetResult.Failed(_view.ErrorOf(Key, found));
                return true;
            case LockCheckResult.ReadThrough:
                var value =
                    _keysOnly && found.Kind == LockKind.Put
                        ? ByteString.Empty
                        : MvccReader.ReadLockedValue(_snapshot, Key, found);
                Row = new MvccGetResult(value);
                return true;
            default:
                return false;
        }
    }

    private MvccGetResult ReadWrites()
    {
        if (NewerThanAllowed() is { } conflict)
            return MvccGetResult.Failed(conflict);
        return VersionSeeker.MoveTo(_writes, Key, _view.Timestamp) ? ReadFromHere() : MvccGetResult.Nothing;
    }

    private MvccGetResult ReadFromHere() =>
        VersionSeeker.MoveToPut(_writes, Key, _view.Timestamp, out var put)
            ? new MvccGetResult(_keysOnly ? ByteString.Empty : ValueOf(put), MvccKeys.TimestampOf(_writes.Key))
            : MvccGetResult.Nothing;

    private ByteString ValueOf(WriteRef put) =>
        put.IsValueInDefault ? _values.Read(Key, put.StartTs) : ByteString.CopyFrom(put.ShortValue);

    /// <summary>
    /// Reads the current key in a reverse scan, where the cursor meets the key's oldest record first. Steps through the
    /// records and remembers the last change. If there are so many records that a seek is cheaper, seeks to the newest
    /// one instead.
    /// </summary>
    /// <param name="newest">Becomes the timestamp of the newest record that was seen.</param>
    private MvccGetResult ReadWritesFromOldest(ref ulong newest)
    {
        CommittedWrite? last = null;
        for (var steps = 0; VersionSeeker.IsAt(_writes, Key); steps++, _writes.Prev())
        {
            var commitTs = MvccKeys.TimestampOf(_writes.Key);
            newest = commitTs;
            if (commitTs > _view.Timestamp || steps == VersionSeeker.MaxSteps)
            {
                if (commitTs <= _view.Timestamp || _view.Isolation == IsolationLevel.RccheckTs)
                    return ReadWritesFromNewest(out newest);
                break;
            }
            var write = new WriteRef(_writes.Key, _writes.Value);
            if (!write.IsNewestFor(_view.Timestamp) || write.Kind == WriteKind.Delete)
                last = null;
            else if (write.Kind == WriteKind.Put)
                last = new CommittedWrite(commitTs, write.ToRecord());
        }
        if (last is not { } seen)
            return MvccGetResult.Nothing;
        var value = _keysOnly ? ByteString.Empty : seen.Write.ShortValue ?? _values.Read(Key, seen.Write.StartTs);
        return new MvccGetResult(value, seen.CommitTs);
    }

    private MvccGetResult ReadWritesFromNewest(out ulong newest)
    {
        _writes.Seek(Key);
        newest = MvccKeys.TimestampOf(_writes.Key);
        var row = ReadWrites();
        // The cursor may be on another key now, or at the end: put it back on the key's newest record.
        _writes.Seek(Key);
        return row;
    }

    private KeyError? NewerThanAllowed()
    {
        if (_view.Isolation != IsolationLevel.RccheckTs)
            return null;
        var newest = MvccKeys.TimestampOf(_writes.Key);
        return newest > _view.Timestamp ? _view.NewerVersionError(Key, newest) : null;
    }

    private void SetKey(ReadOnlySpan<byte> key, int at)
    {
        if (_keys.Length < at + key.Length)
            Array.Resize(ref _keys, (at + key.Length) * 2);
        key.CopyTo(_keys.AsSpan(at));
        _keyStart = at;
        _keyEnd = at + key.Length;
    }

    private void ToStart(IRangeCursor cursor)
    {
        if (_isReverse)
            cursor.SeekToLast();
        else
            cursor.SeekToFirst();
    }

    private void Move(IRangeCursor cursor)
    {
        if (_isReverse)
            cursor.Prev();
        else
            cursor.Next();
    }
}
