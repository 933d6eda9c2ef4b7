using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Apply;

/// <summary>The locks of a region as of its applied index.</summary>
internal sealed class LockTable
{
    /// <summary>
    /// The start timestamp of each lock, by key. It is 0 for a lock that will commit nothing itself: a lock that writes
    /// nothing, or a pessimistic lock, which is replaced before its transaction commits.
    /// </summary>
    private readonly Dictionary<ByteString, ulong> _startTs = [];

    /// <summary>The number of locks for each start timestamp except 0.</summary>
    private readonly SortedDictionary<ulong, int> _keys = [];

    /// <summary>
    /// True if the lock column family holds a row that is not a lock. That happens in API mode v1, where raw keys may
    /// be written there. The table is then incomplete.
    /// </summary>
    public bool HasForeignRows { get; private set; }

    public int Count => _startTs.Count;

    /// <summary>
    /// The start timestamp of the oldest transaction that will commit something; 2^64-1 if there is none.
    /// </summary>
    public ulong Oldest
    {
        get
        {
            foreach (var (startTs, _) in _keys)
                return startTs;
            return ulong.MaxValue;
        }
    }

    /// <summary>Returns whether the key is known to have no lock.</summary>
    public bool Lacks(ByteString key) => !HasForeignRows && !_startTs.ContainsKey(key);

    public void Put(ByteString key, ReadOnlySpan<byte> stored)
    {
        if (HasForeignRows)
            return;
        Delete(key);
        try
        {
            var record = LockRecord.Decode(key.Span, stored);
            var startTs = record.Kind is LockKind.Put or LockKind.Delete ? record.StartTs : 0;
            _startTs.Add(key, startTs);
            if (startTs != 0)
                _keys[startTs] = _keys.GetValueOrDefault(startTs) + 1;
        }
        catch (CorruptionException)
        {
            HasForeignRows = true;
        }
    }

    public void Delete(ByteString key)
    {
        if (!_startTs.Remove(key, out var startTs) || startTs == 0)
            return;
        _keys[startTs]--;
        if (_keys[startTs] == 0)
            _keys.Remove(startTs);
    }

    public void DeleteRange(ByteString startKey, ByteString endKey) =>
        DeleteAll(key => RegionKeys.Contains(startKey.Span, endKey.Span, key.Span));

    /// <summary>Removes the locks outside the region's new range after a split.</summary>
    public void RemoveOutside(Region region) => DeleteAll(key => !KeyRanges.Contains(region, key));

    private void DeleteAll(Func<ByteString, bool> isGone)
    {
        foreach (var key in _startTs.Keys.Where(isGone).ToList())
            Delete(key);
    }
}
