using Google.Protobuf;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Support;

internal sealed class DataStateSnapshot(DataState state) : IDataSnapshot
{
    public byte[]? Get(ColumnFamily family, ReadOnlySpan<byte> regionKey) => state[family].Get(regionKey);

    public IRangeCursor OpenCursor(
        ColumnFamily family,
        ReadOnlySpan<byte> start,
        ReadOnlySpan<byte> end,
        bool fillCache = true
    ) => new Cursor(state[family].In(start, end).ToArray());

    public IForwardCursor OpenVersionCursor(ReadOnlySpan<byte> start, ReadOnlySpan<byte> end) =>
        new Versions(OpenCursor(ColumnFamily.Write, start, end));

    public RegionLocalState? ReadRegionState(ulong regionId) => state.Regions.GetValueOrDefault(regionId);

    public RaftApplyState? ReadApplyState(ulong regionId) => state.Applied.GetValueOrDefault(regionId);

    public void Dispose() { }

    /// <summary>Shows only the records of the key of its last seek, like the engine's cursor.</summary>
    private sealed class Versions(IRangeCursor rows) : IForwardCursor
    {
        private byte[] _key = [];

        public bool Valid => rows.Valid && MvccKeys.IsVersionOf(rows.Key, _key);

        public ReadOnlySpan<byte> Key => Positioned.Key;

        public ReadOnlySpan<byte> Value => Positioned.Value;

        private IRangeCursor Positioned =>
            Valid ? rows : throw new InvalidOperationException("the cursor is not at a key");

        public void Seek(ReadOnlySpan<byte> regionKey)
        {
            _key = MvccKeys.RegionKeyOf(regionKey).ToArray();
            rows.Seek(regionKey);
        }

        public void Next() => Positioned.Next();

        public void Dispose() => rows.Dispose();
    }

    private sealed class Cursor(KeyValuePair<ByteString, byte[]>[] rows) : IRangeCursor
    {
        private int _at = -1;

        public bool Valid => _at >= 0 && _at < rows.Length;

        public ReadOnlySpan<byte> Key => rows[_at].Key.Span;

        public ReadOnlySpan<byte> Value => rows[_at].Value;

        public void SeekToFirst() => _at = 0;

        public void SeekToLast() => _at = rows.Length - 1;

        public void Seek(ReadOnlySpan<byte> regionKey)
        {
            for (_at = 0; _at < rows.Length && rows[_at].Key.Span.SequenceCompareTo(regionKey) < 0; )
                _at++;
        }

        public void Next() => _at++;

        public void Prev() => _at--;

        public void Dispose() { }
    }
}
