using System.Buffers.Binary;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Feeds;

/// <summary>
/// Lists the keys of the latest write records of all replicas on a store. A watcher that follows a leader to this store
/// then needs no scan of the region. See "Catching up" in docs/internals/feeds.md. Thread-safe.
/// </summary>
internal sealed class RecentCommits(long maxBytes, MonotonicClock clock)
{
    /// <summary>The list has every write record that a region has got since a moment, unless it was evicted.</summary>
    /// <param name="NewestTs">
    /// The region's newest write record by its MVCC statistics, after the first batch since then; null before that.
    /// </param>
    private sealed record Coverage(TimeSpan Since, ulong Version, ulong? NewestTs)
    {
        public required ulong AppliedIndex { get; set; }
    }

    private const int MaxChunkBytes = 64 << 10;
    private const int MinChunks = 16;

    private readonly int _chunkBytes = (int)Math.Min(maxBytes / MinChunks, MaxChunkBytes);
    private readonly Lock _gate = new();
    private readonly Dictionary<ulong, Coverage> _regions = [];
    private readonly Queue<Chunk> _chunks = [];
    private Chunk? _open;
    private long _bytes;

    /// <summary>The highest timestamp of the keys that were evicted.</summary>
    private ulong _evictedTs;

    /// <summary>Forgets what is known of the region's earlier writes.</summary>
    public void Register(Region region, ulong appliedIndex)
    {
        lock (_gate)
            _regions[region.Id] = new Coverage(clock.Now, region.RegionEpoch.Version, null)
            {
                AppliedIndex = appliedIndex,
            };
    }

    public void Unregister(ulong regionId)
    {
        lock (_gate)
            _regions.Remove(regionId);
    }

    /// <summary>Adds a batch of an applier, which must be the region's next one.</summary>
    /// <param name="newestTs">The region's newest write record after the batch, by its MVCC statistics.</param>
    public void Add(Region region, ulong appliedIndex, ulong newestTs, IReadOnlyList<RaftCmdRequest> commands)
    {
        var version = region.RegionEpoch.Version;
        lock (_gate)
        {
            var known = _regions[region.Id];
            // Merges and imports add rows without such commands, and change the version.
            if (known.Version != version)
                _regions[region.Id] = new Coverage(clock.Now, version, newestTs) { AppliedIndex = appliedIndex };
            else if (known.NewestTs is null)
                _regions[region.Id] = known with { NewestTs = newestTs, AppliedIndex = appliedIndex };
            else
                known.AppliedIndex = appliedIndex;
            foreach (var command in commands)
                AddWriteRecords(command);
        }
    }

    /// <summary>Returns the keys of the write CF in a range whose timestamps are above a checkpoint.</summary>
    /// <param name="region">The region at the applied index, up to which the result must be complete.</param>
    /// <param name="checkpointAge">How long ago PD issued the checkpoint.</param>
    /// <returns>Null if some may be missing.</returns>
    public List<byte[]>? Find(
        Region region,
        ulong appliedIndex,
        (byte[] Start, byte[] End) range,
        ulong checkpointTs,
        TimeSpan checkpointAge
    )
    {
        lock (_gate)
        {
            if (
                _regions.GetValueOrDefault(region.Id) is not { } known
                || known.Version != region.RegionEpoch.Version
                || known.AppliedIndex < appliedIndex
                || checkpointTs < Math.Max(_evictedTs, known.NewestTs ?? ulong.MaxValue)
                // The statistics lack imported rows.
                || clock.Now - checkpointAge <= known.Since
            )
                return null;
            var found = new List<byte[]>();
            foreach (var chunk in _chunks.Where(chunk => chunk.NewestTs > checkpointTs))
                chunk.Find(range, checkpointTs, found);
            return found;
        }
    }

    private void AddWriteRecords(RaftCmdRequest command)
    {
        for (var i = 0; i < command.Requests.Count; i++)
        {
            // In API mode V1, the write CF may also contain raw keys.
            var write = command.Requests[i];
            if (EventRowReader.IsWriteRecord(write) && write.Put.Key.Length > MvccKeys.TimestampBytes)
                ChunkFor(write.Put.Key.Length).Add(write.Put.Key.Span);
        }
    }

    private Chunk ChunkFor(int keyBytes)
    {
        var bytes = Chunk.LengthBytes + keyBytes;
        if (_open?.FreeBytes >= bytes)
            return _open;
        _open = new Chunk(Math.Max(_chunkBytes, bytes));
        _bytes += _open.FreeBytes;
        while (_bytes > maxBytes && _chunks.TryDequeue(out var oldest))
        {
            _bytes -= oldest.CapacityBytes;
            _evictedTs = Math.Max(_evictedTs, oldest.NewestTs);
        }

        _chunks.Enqueue(_open);
        return _open;
    }

    /// <summary>Holds keys, each after its length, so that the garbage collector has few objects to keep.</summary>
    private sealed class Chunk(int capacityBytes)
    {
        public const int LengthBytes = sizeof(int);

        private readonly byte[] _keys = GC.AllocateUninitializedArray<byte>(capacityBytes);
        private int _length;

        public int CapacityBytes => _keys.Length;

        public int FreeBytes => _keys.Length - _length;

        public ulong NewestTs { get; private set; }

        public void Add(ReadOnlySpan<byte> key)
        {
            BinaryPrimitives.WriteInt32LittleEndian(_keys.AsSpan(_length), key.Length);
            key.CopyTo(_keys.AsSpan(_length + LengthBytes));
            _length += LengthBytes + key.Length;
            NewestTs = Math.Max(NewestTs, MvccKeys.TimestampOf(key));
        }

        public void Find((byte[] Start, byte[] End) range, ulong checkpointTs, List<byte[]> found)
        {
            for (var at = 0; at < _length; )
            {
                var key = _keys.AsSpan(at + LengthBytes, BinaryPrimitives.ReadInt32LittleEndian(_keys.AsSpan(at)));
                at += LengthBytes + key.Length;
                if (MvccKeys.TimestampOf(key) > checkpointTs && RegionKeys.Contains(range.Start, range.End, key))
                    found.Add(key.ToArray());
            }
        }
    }
}
