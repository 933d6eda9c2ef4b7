using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Apply;

/// <summary>
/// The locks of a region as of its applied index. A region may have millions. Of those that don't fit, the table keeps
/// only the oldest timestamp, until it is loaded again.
/// </summary>
internal sealed class LockTable(long maxBytes = 16 << 20)
{
    /// <summary>The estimated memory of a lock besides its key.</summary>
    private const int OverheadBytes = 100;

    /// <summary>
    /// The start timestamp of each lock, by key. It is 0 for a lock that will commit nothing itself: a lock that writes
    /// nothing, or a pessimistic lock, which is replaced before its transaction commits.
    /// </summary>
    private readonly Dictionary<ByteString, ulong> _startTs = new(SeededHashComparer.Instance);

    /// <summary>The number of locks for each start timestamp except 0.</summary>
    private readonly SortedDictionary<ulong, int> _keys = [];

    private long _bytes;
    private bool _hasOverflowed;
    private ulong _oldestOmitted = ulong.MaxValue;

    // The locks that were loaded, those of them that will commit something, and the deletions since.
    private long _loaded;
    private long _loadedCommitting;
    private long _deletions;

    /// <summary>
    /// True if the lock column family holds a row that is not a lock. That happens in API mode v1, where raw keys may
    /// be written there. The table is then incomplete.
    /// </summary>
    public bool HasForeignRows { get; private set; }

    /// <summary>The number of locks; null if the table is incomplete.</summary>
    public int? Count => HasForeignRows || _hasOverflowed ? null : _startTs.Count;

    /// <summary>
    /// Whether the table should be loaded again, because the locks that didn't fit may be gone. Waiting for half of the
    /// deletions that this takes keeps loads rare.
    /// </summary>
    public bool IsOutdated =>
        _hasOverflowed && 2 * _deletions > (_oldestOmitted == ulong.MaxValue ? _loaded : _loadedCommitting);

    /// <summary>
    /// A lower bound of the start timestamps of the transactions that will commit something; 2^64-1 if there are none.
    /// </summary>
    public ulong Oldest
    {
        get
        {
            foreach (var (startTs, _) in _keys)
                return Math.Min(startTs, _oldestOmitted);
            return _oldestOmitted;
        }
    }

    /// <summary>Returns whether the key is known to have no lock.</summary>
    public bool Lacks(ByteString key) => Count is not null && !_startTs.ContainsKey(key);

    /// <summary>Adds the rows of a cursor over the region's locks to an empty table.</summary>
    public void Load(IRangeCursor locks)
    {
        for (locks.SeekToFirst(); locks.Valid; locks.Next())
        {
            var commits = Put(ByteString.CopyFrom(locks.Key), locks.Value);
            _loaded++;
            _loadedCommitting += commits ? 1 : 0;
        }
    }

    /// <returns>Whether the lock will commit something.</returns>
    public bool Put(ByteString key, ReadOnlySpan<byte> stored)
    {
        if (HasForeignRows)
            return false;
        Remove(key);
        try
        {
            var record = LockRecord.Decode(key.Span, stored);
            var commits = record.Kind is LockKind.Put or LockKind.Delete;
            Add(key, commits ? record.StartTs : 0);
            return commits;
        }
        catch (CorruptionException)
        {
            HasForeignRows = true;
            return false;
        }
    }

    public void Delete(ByteString key)
    {
        _deletions++;
        Remove(key);
    }

    public void DeleteRange(ByteString startKey, ByteString endKey) =>
        DeleteAll(key => RegionKeys.Contains(startKey.Span, endKey.Span, key.Span));

    /// <summary>Removes the locks outside the region's new range after a split.</summary>
    public void RemoveOutside(Region region) => DeleteAll(key => !KeyRanges.Contains(region, key));

    private void DeleteAll(Func<ByteString, bool> isGone)
    {
        _deletions = _loaded + 1;
        foreach (var key in _startTs.Keys.Where(isGone).ToList())
            Remove(key);
    }

    private void Add(ByteString key, ulong startTs)
    {
        // Pessimistic locks may stay for long. They leave room for the locks on which the safe timestamp depends.
        if (_bytes >= (startTs == 0 ? maxBytes / 2 : maxBytes))
        {
            _hasOverflowed = true;
            if (startTs != 0)
                _oldestOmitted = Math.Min(_oldestOmitted, startTs);
            return;
        }

        _startTs.Add(key, startTs);
        _bytes += key.Length + OverheadBytes;
        if (startTs != 0)
            _keys[startTs] = _keys.GetValueOrDefault(startTs) + 1;
    }

    private void Remove(ByteString key)
    {
        if (!_startTs.Remove(key, out var startTs))
            return;
        _bytes -= key.Length + OverheadBytes;
        if (startTs == 0)
            return;
        _keys[startTs]--;
        if (_keys[startTs] == 0)
            _keys.Remove(startTs);
    }
}
