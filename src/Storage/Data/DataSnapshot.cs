using System.Buffers;
using Google.Protobuf;
using RocksDbSharp;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Rows;
using TiKvActors.Storage.Caching;
using TiKvActors.Storage.Engines;

namespace TiKvActors.Storage.Data;

/// <summary>
/// The state of the data engine at one moment. Get is thread-safe; a cursor is not. Dispose the
/// snapshot after all its cursors.
/// </summary>
internal sealed class DataSnapshot : IDataSnapshot
{
    private const int StackBytes = 512;

    private readonly DataEngine _engine;
    private readonly Snapshot _snapshot;
    private readonly SnapshotReadOptions _options;
    private readonly bool _onlyMemory;
    private readonly long _cacheStamp;
    private int _disposed;

    internal DataSnapshot(DataEngine engine, bool onlyMemory)
    {
        _engine = engine;
        _onlyMemory = onlyMemory;
        _cacheStamp = engine.Records.Stamp;
        _snapshot = engine.Db.CreateSnapshot();
        _options = NewReadOptions();
    }

    internal DataEngine Engine => _engine;

    /// <summary>Null if the snapshot's reads never wait for the disk.</summary>
    internal ReadWatchdog? Watchdog => _onlyMemory ? null : _engine.Reads;

    internal SnapshotReadOptions NewReadOptions(bool fillCache = true) => new(_snapshot, _onlyMemory, fillCache);

    /// <summary>Returns the value, or null if the key doesn't exist.</summary>
    public byte[]? Get(ColumnFamily family, ReadOnlySpan<byte> regionKey)
    {
        ObjectDisposedException.ThrowIf(_disposed != 0, this);
        byte[]? rented = null;
        var prefix = Keys.DataPrefix(family);
        var length = prefix.Length + regionKey.Length;
        var key = length <= StackBytes ? stackalloc byte[StackBytes] : rented = ArrayPool<byte>.Shared.Rent(length);
        prefix.CopyTo(key);
        regionKey.CopyTo(key[prefix.Length..]);
        try
        {
            using var read = Watchdog?.Enter();
            return _engine.Db.Get(key[..length], _engine.Handle(family), _options);
        }
        catch (RocksDbException e)
        {
            _engine.NoteReadError(e);
            throw;
        }
        finally
        {
            if (rented is not null)
                ArrayPool<byte>.Shared.Return(rented);
        }
    }

    public CachedRecord? FindCached(ReadOnlySpan<byte> regionKey)
    {
        ObjectDisposedException.ThrowIf(_disposed != 0, this);
        return _engine.Records.Find(regionKey, _cacheStamp);
    }

    public void Cache(ReadOnlySpan<byte> regionKey, CachedRecord record)
    {
        ObjectDisposedException.ThrowIf(_disposed != 0, this);
        _engine.Records.Add(regionKey, record, _cacheStamp);
    }

    public bool HasRoomInCache(ReadOnlySpan<byte> regionKey, int valueBytes)
    {
        ObjectDisposedException.ThrowIf(_disposed != 0, this);
        return _engine.Records.HasRoomFor(regionKey, valueBytes, _cacheStamp);
    }

    public void CacheNextCommit(ReadOnlySpan<byte> regionKey, ulong newestTs)
    {
        ObjectDisposedException.ThrowIf(_disposed != 0, this);
        _engine.Records.Expect(regionKey, newestTs, _cacheStamp);
    }

    /// <summary>Opens a cursor over the keys in [start, end). An empty end means no upper bound.</summary>
    /// <param name="fillCache">
    /// False for large reads, such as a region's snapshot, which would push frequently used blocks out of the cache.
    /// </param>
    public RangeCursor OpenCursor(
        ColumnFamily family,
        ReadOnlySpan<byte> start,
        ReadOnlySpan<byte> end,
        bool fillCache = true
    )
    {
        ObjectDisposedException.ThrowIf(_disposed != 0, this);
        return new RangeCursor(this, family, start, end, fillCache);
    }

    IRangeCursor IDataSnapshot.OpenCursor(
        ColumnFamily family,
        ReadOnlySpan<byte> start,
        ReadOnlySpan<byte> end,
        bool fillCache
    ) => OpenCursor(family, start, end, fillCache);

    /// <summary>Opens a <see cref="VersionCursor"/> for [start, end). An empty end means no upper bound.</summary>
    public IForwardCursor OpenVersionCursor(ReadOnlySpan<byte> start, ReadOnlySpan<byte> end)
    {
        ObjectDisposedException.ThrowIf(_disposed != 0, this);
        return new VersionCursor(this, start, end);
    }

    /// <inheritdoc cref="DataEngine.ReadRegionState"/>
    public RegionLocalState? ReadRegionState(ulong regionId) =>
        ReadLocal(Keys.RegionState(regionId), RegionLocalState.Parser);

    /// <inheritdoc cref="DataEngine.ReadRegionState"/>
    public RaftApplyState? ReadApplyState(ulong regionId) =>
        ReadLocal(Keys.ApplyState(regionId), RaftApplyState.Parser);

    /// <summary>
    /// Returns the checksum of everything that a region's replicas must agree on at the same applied index: keys and
    /// values in [start, end) in all column families that hold rows. Each key is preceded by the number of its family.
    /// </summary>
    public RangeChecksum Checksum(ReadOnlySpan<byte> start, ReadOnlySpan<byte> end)
    {
        var sum = new RangeChecksum();
        foreach (var family in ColumnFamilies.OfData)
        {
            using var cursor = OpenCursor(family, start, end, fillCache: false);
            for (cursor.SeekToFirst(); cursor.Valid; cursor.Next())
                sum.Add(cursor.Key, cursor.Value, tag: [(byte)family]);
        }

        return sum;
    }

    public void Dispose()
    {
        if (Interlocked.Exchange(ref _disposed, 1) != 0)
            return;
        _options.Dispose();
        _snapshot.Dispose();
        _engine.Gate.Exit();
    }

    private T? ReadLocal<T>(byte[] key, MessageParser<T> parser)
        where T : class, IMessage<T>, new()
    {
        ObjectDisposedException.ThrowIf(_disposed != 0, this);
        return _engine.Db.Get(
            key,
            new RecordReader<T>(_engine.NameOf(ColumnFamily.Raft), key, parser),
            _engine.Handle(ColumnFamily.Raft),
            _options
        );
    }
}
