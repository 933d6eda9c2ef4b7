using Google.Protobuf;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Storage.Caching;

/// <summary>The newest committed value of a transactional key.</summary>
/// <param name="NewestTs">
/// The timestamp of the key's newest write record, of any kind. Readers at or above it see the value.
/// </param>
internal readonly record struct CachedRecord(ByteString Value, ulong CommitTs, ulong NewestTs);

/// <summary>
/// Keeps the newest values of one engine's transactional keys, outside .NET's heap. A hit is exactly what the reader's
/// snapshot has: see "The record cache" in docs/internals/architecture.md. Thread-safe.
/// </summary>
internal sealed class RecordCache : IDisposable
{
    private const int MaxShards = 64;
    private const long MinShardBytes = 1 << 20;

    private readonly RecordShard[] _shards;
    private readonly Action<long> _reserve;
    private readonly Lock _gate = new();

    /// <summary>The numbers of the changes that have begun and not ended, ascending.</summary>
    private readonly List<long> _running = [];
    private long _lastChange;
    private long _stamp;
    private long _reservedBytes;
    private volatile ChangedRanges _ranges = ChangedRanges.None;

    /// <param name="reserve">Is told how much memory the cache needs, whenever that changes. Must not block.</param>
    public RecordCache(long capacityBytes, Action<long> reserve)
    {
        var shards = (int)Math.Clamp(capacityBytes / MinShardBytes, 1, MaxShards);
        _shards = [.. Enumerable.Range(0, shards).Select(_ => new RecordShard(capacityBytes / shards))];
        _reserve = reserve;
    }

    /// <summary>
    /// The number up to which all changes have ended. A snapshot that is taken afterwards contains them, and uses the
    /// cache with this stamp.
    /// </summary>
    public long Stamp => Volatile.Read(ref _stamp);

    public long UsedBytes => _shards.Sum(shard => shard.UsedBytes);

    public long Hits => _shards.Sum(shard => shard.Hits);

    public long Misses => _shards.Sum(shard => shard.Misses);

    /// <param name="stamp">That of the reader's snapshot.</param>
    public CachedRecord? Find(ReadOnlySpan<byte> regionKey, long stamp)
    {
        var hash = KeyFingerprint.Of(regionKey);
        return ShardOf(hash).Find(hash, regionKey, stamp, _ranges);
    }

    /// <summary>Offers a record. The cache refuses it if the key may have changed since the snapshot.</summary>
    /// <param name="stamp">That of the snapshot from which the record was read.</param>
    public void Add(ReadOnlySpan<byte> regionKey, CachedRecord record, long stamp)
    {
        var hash = KeyFingerprint.Of(regionKey);
        var shard = ShardOf(hash);
        shard.Add(hash, regionKey, record, stamp);
        ReserveFor(shard);
    }

    /// <summary>Returns whether the cache lacks a key, and would accept it in <see cref="Expect"/>.</summary>
    public bool HasRoomFor(ReadOnlySpan<byte> regionKey, int valueBytes, long stamp)
    {
        var hash = KeyFingerprint.Of(regionKey);
        return ShardOf(hash).HasRoomFor(hash, regionKey.Length, valueBytes, stamp);
    }

    /// <summary>Offers a key without a value, so that its next commit can add one.</summary>
    /// <param name="newestTs">The timestamp of the key's newest write record in the snapshot; 0 if it has none.</param>
    /// <param name="stamp">That of the snapshot.</param>
    public void Expect(ReadOnlySpan<byte> regionKey, ulong newestTs, long stamp)
    {
        var hash = KeyFingerprint.Of(regionKey);
        var shard = ShardOf(hash);
        shard.Expect(hash, regionKey, newestTs, stamp);
        ReserveFor(shard);
    }

    /// <summary>
    /// Invalidates or replaces values. Call it before the engine changes the rows, and dispose of the result
    /// afterwards. If the engine has failed, call <see cref="Change.Fail"/> first.
    /// </summary>
    public Change BeginChange(ChangedRows rows)
    {
        long number;
        lock (_gate)
        {
            _lastChange++;
            number = _lastChange;
            _running.Add(number);
            foreach (var (start, end) in rows.Ranges)
                _ranges = _ranges.With(start, end, number);
        }

        Invalidate(rows, number);
        foreach (var version in rows.Versions)
        {
            var hash = KeyFingerprint.Of(version.Key);
            ShardOf(hash).Replace(hash, version, number, Stamp, _ranges);
        }

        return new Change(this, rows, number);
    }

    /// <summary>Frees the memory. No other call may run, or follow.</summary>
    public void Dispose()
    {
        foreach (var shard in _shards)
            shard.Dispose();
        _reserve(0);
    }

    private void Invalidate(ChangedRows rows, long number)
    {
        foreach (var hash in rows.KeyHashes)
            ShardOf(hash).Invalidate(hash, number);
    }

    private void End(long number)
    {
        lock (_gate)
        {
            _running.Remove(number);
            Volatile.Write(ref _stamp, _running.Count > 0 ? _running[0] - 1 : _lastChange);
        }
    }

    private void ReserveFor(RecordShard shard)
    {
        var neededBytes = shard.LimitBytes * _shards.Length;
        if (neededBytes <= Volatile.Read(ref _reservedBytes))
            return;
        lock (_gate)
        {
            if (neededBytes <= _reservedBytes)
                return;
            Volatile.Write(ref _reservedBytes, neededBytes);
            _reserve(neededBytes);
        }
    }

    /// <summary>A shard uses the lower bits.</summary>
    private RecordShard ShardOf(ulong hash) => _shards[(int)(hash >> 48) % _shards.Length];

    internal readonly struct Change(RecordCache cache, ChangedRows rows, long number) : IDisposable
    {
        /// <summary>Removes the new values. No reader has got one, because the change has not ended.</summary>
        public void Fail()
        {
            rows.DiscardVersions();
            cache.Invalidate(rows, number);
        }

        public void Dispose() => cache.End(number);
    }
}
