using Google.Protobuf;
using TiKvActors.Protocol.RaftServerpb;

namespace TiKvActors.Storage.Data;

/// <summary>A part of a region snapshot: rows of one column family in key order. Keys are region keys.</summary>
/// <param name="Index">The position of the chunk in the snapshot, from 0.</param>
/// <param name="Last">True for the last chunk, which may be empty.</param>
public sealed record SnapshotChunk(ulong Index, ColumnFamily Family, IReadOnlyList<KeyValue> Rows, bool Last);

/// <summary>
/// Reads a region's snapshot on the sending side: state, applied index and rows as of one moment. The rows are read in
/// bounded chunks when the receiver requests them. Holds a RocksDB snapshot, so dispose it even if the receiver stops
/// responding. Not thread-safe; blocks on the disk.
/// </summary>
internal sealed class RegionSnapshotReader : IRegionSnapshotReader
{
    private readonly IDataSnapshot _snapshot;
    private readonly IReadOnlyList<ColumnFamily> _families;
    private readonly int _chunkBytes;
    private SnapshotChunk? _latest;
    private int _family;
    private byte[]? _after;

    /// <exception cref="InvalidOperationException">The region has no peer in state Normal on this store.</exception>
    public RegionSnapshotReader(DataEngine engine, ulong regionId)
        : this(engine.NewSnapshot(), engine.NameOf(ColumnFamily.Raft), engine.SnapshotChunkBytes, regionId) { }

    /// <param name="snapshot">Disposed with the reader, and if this constructor throws.</param>
    /// <param name="file">Names the file with the regions' states in exceptions.</param>
    /// <exception cref="InvalidOperationException">The region has no peer in state Normal on this store.</exception>
    public RegionSnapshotReader(IDataSnapshot snapshot, string file, int chunkBytes, ulong regionId)
    {
        _families = ColumnFamilies.Of(regionId);
        _chunkBytes = chunkBytes;
        _snapshot = snapshot;
        try
        {
            State = _snapshot.ReadRegionState(regionId) is { State: PeerState.Normal } state
                ? state
                : throw new InvalidOperationException(
                    $"cannot take a snapshot: region {regionId} has no peer in state Normal on this store"
                );
            ApplyState = _snapshot.ReadApplyState(regionId)
                ?? throw new CorruptionException(
                    file,
                    Keys.ApplyState(regionId),
                    "a region in state Normal has no apply state"
                );
        }
        catch
        {
            _snapshot.Dispose();
            throw;
        }
    }

    /// <summary>The region's range, epoch and members at the index in <see cref="ApplyState"/>.</summary>
    public RegionLocalState State { get; }

    /// <summary>The applied index of the rows.</summary>
    public RaftApplyState ApplyState { get; }

    /// <summary>
    /// Returns the next chunk. Returns the latest chunk again if it is requested once more, because the receiver may
    /// not have received it.
    /// </summary>
    /// <exception cref="ArgumentOutOfRangeException">
    /// The index is neither that of the next chunk nor that of the latest one.
    /// </exception>
    public SnapshotChunk ReadChunk(ulong index)
    {
        if (_latest is not null && index == _latest.Index)
            return _latest;
        var next = _latest is null ? 0 : _latest.Index + 1;
        if (index != next || _latest is { Last: true })
            throw new ArgumentOutOfRangeException(
                nameof(index),
                index,
                _latest is { Last: true } ? $"chunk {_latest.Index} is the last one" : $"the next chunk is {next}"
            );
        return _latest = Read(next);
    }

    public void Dispose() => _snapshot.Dispose();

    private SnapshotChunk Read(ulong index)
    {
        var region = State.Region;
        while (true)
        {
            var family = _families[_family];
            var rows = new List<KeyValue>();
            long bytes = 0;
            using (
                var cursor = _snapshot.OpenCursor(family, region.StartKey.Span, region.EndKey.Span, fillCache: false)
            )
            {
                Position(cursor);
                for (; cursor.Valid && bytes < _chunkBytes; cursor.Next())
                {
                    rows.Add(
                        new KeyValue
                        {
                            Key = ByteString.CopyFrom(cursor.Key),
                            Value = ByteString.CopyFrom(cursor.Value),
                        }
                    );
                    bytes += cursor.Key.Length + cursor.Value.Length;
                }
                var familyDone = !cursor.Valid;
                _after = familyDone ? null : rows[^1].Key.ToByteArray();
                if (familyDone)
                    _family++;
            }
            var last = _family == _families.Count;
            if (rows.Count > 0 || last)
                return new SnapshotChunk(index, family, rows, last);
        }
    }

    private void Position(IRangeCursor cursor)
    {
        if (_after is null)
        {
            cursor.SeekToFirst();
            return;
        }
        cursor.Seek(_after);
        if (cursor.Valid && cursor.Key.SequenceEqual(_after))
            cursor.Next();
    }
}
