using System.IO.Hashing;
using Google.Protobuf;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Sst;

namespace TiKvActors.Storage.Data;

/// <summary>
/// Reads a region's snapshot on the sending side: state, applied index and rows as of one moment. It writes the rows to
/// SST files only as fast as their bytes are requested. So each call is short, and one file is on the disk at a time.
/// Holds a snapshot of the engine, so dispose it even if the receiver stops responding. Not thread-safe; blocks on disk
/// I/O.
/// </summary>
internal sealed class RegionSnapshotReader : IDisposable
{
    private const string FileName = "0.sst";

    private readonly IDataSnapshot _snapshot;
    private readonly Staging _staging;
    private readonly StagingId _folder;

    /// <summary>The column families that are not sent completely. <see cref="_rows"/> reads the first.</summary>
    private readonly Queue<ColumnFamily> _families;
    private IRangeCursor? _rows;
    private ulong _nextIndex;

    // The current file. It has no writer once it is finished.
    private readonly XxHash3 _hash = new();
    private ISstWriter? _writer;
    private long _writtenBytes;
    private long _sentBytes;

    /// <exception cref="InvalidOperationException">The region has no peer in state Normal on this store.</exception>
    public RegionSnapshotReader(IDataEngine engine, ulong regionId)
    {
        _staging = engine.Staging;
        _folder = _staging.NextOutgoing(regionId);
        _families = new(ColumnFamilies.Of(regionId));
        _snapshot = engine.NewSnapshot();
        try
        {
            State = _snapshot.ReadRegionState(regionId) is { State: PeerState.Normal } state
                ? state
                : throw new InvalidOperationException(
                    $"cannot take a snapshot: region {regionId} has no peer in state Normal on this store"
                );
            ApplyState = _snapshot.ReadApplyState(regionId)
                ?? throw new CorruptionException(
                    "data (raft)",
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

    public SstChunk ReadChunk()
    {
        var index = _nextIndex++;
        if (index == 0)
            FindRow();
        if (!_families.TryPeek(out var family))
            return new SstChunk(
                index,
                ColumnFamilies.Of(State.Region.Id)[0],
                ByteString.Empty,
                FileHash: null,
                Last: true
            );

        if (_writtenBytes == 0)
        {
            _staging.CreateEmpty(_folder);
            _writer = _staging.Disk.CreateTable(_folder, FileName, family);
        }

        while (_writer is not null && _writtenBytes - _sentBytes <= _staging.ChunkBytes)
            WriteRows(_rows!, _writer);
        var data = _staging.Read(_folder, FileName, _sentBytes, _writtenBytes);
        _hash.Append(data.Span);
        _sentBytes += data.Length;
        if (_sentBytes < _writtenBytes)
            return new SstChunk(index, family, data, FileHash: null, Last: false);

        var hash = _hash.GetCurrentHashAsUInt64();
        DropFile();
        FindRow();
        return new SstChunk(index, family, data, hash, Last: _families.Count == 0);
    }

    /// <exception cref="IOException">The current file could not be deleted. Everything else is released.</exception>
    public void Dispose()
    {
        _rows?.Dispose();
        _snapshot.Dispose();
        _writer?.Dispose();
        DropFile();
    }

    /// <summary>Skips the column families that have no more rows.</summary>
    private void FindRow()
    {
        while (_families.TryPeek(out var family))
        {
            if (_rows is null)
            {
                _rows = _snapshot.OpenCursor(
                    family,
                    State.Region.StartKey.Span,
                    State.Region.EndKey.Span,
                    fillCache: false
                );
                _rows.SeekToFirst();
            }

            if (_rows.Valid)
                return;
            _rows.Dispose();
            _rows = null;
            _families.Dequeue();
        }
    }

    private void WriteRows(IRangeCursor rows, ISstWriter writer)
    {
        for (long bytes = 0; rows.Valid && bytes < _staging.ChunkBytes; rows.Next())
        {
            var value = rows.Value;
            writer.Put(rows.Key, value);
            bytes += rows.Key.Length + value.Length;
        }

        if (!rows.Valid || writer.IsFull)
        {
            writer.Finish();
            writer.Dispose();
            _writer = null;
        }

        _writtenBytes = _staging.LengthOf(_folder, FileName);
    }

    private void DropFile()
    {
        _hash.Reset();
        _writtenBytes = 0;
        _sentBytes = 0;
        _staging.Delete(_folder);
    }
}
