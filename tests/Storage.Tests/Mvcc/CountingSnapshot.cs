using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Data;

namespace TiKvActors.Storage.Tests.Mvcc;

/// <summary>Counts the open cursors and their moves. After a given number of moves, every further move fails.</summary>
internal sealed class CountingSnapshot(IDataSnapshot inner) : IDataSnapshot
{
    public int Moves { get; set; }

    public int OpenCursors { get; private set; }

    /// <summary>The number of moves that succeed.</summary>
    public int ReadableMoves { get; init; } = int.MaxValue;

    public byte[]? Get(ColumnFamily family, ReadOnlySpan<byte> regionKey) => inner.Get(family, regionKey);

    public IRangeCursor OpenCursor(
        ColumnFamily family,
        ReadOnlySpan<byte> start,
        ReadOnlySpan<byte> end,
        bool fillCache = true
    )
    {
        OpenCursors++;
        return new ScanCursor(this, inner.OpenCursor(family, start, end, fillCache));
    }

    public IForwardCursor OpenVersionCursor(ReadOnlySpan<byte> start, ReadOnlySpan<byte> end)
    {
        OpenCursors++;
        return new Cursor<IForwardCursor>(this, inner.OpenVersionCursor(start, end));
    }

    public RegionLocalState? ReadRegionState(ulong regionId) => inner.ReadRegionState(regionId);

    public RaftApplyState? ReadApplyState(ulong regionId) => inner.ReadApplyState(regionId);

    public void Dispose() => inner.Dispose();

    private sealed class ScanCursor(CountingSnapshot owner, IRangeCursor inner)
        : Cursor<IRangeCursor>(owner, inner),
            IRangeCursor
    {
        public void SeekToFirst() => Moved().SeekToFirst();

        public void SeekToLast() => Moved().SeekToLast();

        public void Prev() => Moved().Prev();
    }

    private class Cursor<T>(CountingSnapshot owner, T inner) : IForwardCursor
        where T : IForwardCursor
    {
        public bool Valid => inner.Valid;

        public ReadOnlySpan<byte> Key =>
            owner.Moves <= owner.ReadableMoves
                ? inner.Key
                : throw new InvalidOperationException("the cursor is not at a key");

        public ReadOnlySpan<byte> Value => inner.Value;

        public void Seek(ReadOnlySpan<byte> regionKey) => Moved().Seek(regionKey);

        public void Next() => Moved().Next();

        public void Dispose()
        {
            owner.OpenCursors--;
            inner.Dispose();
        }

        protected T Moved()
        {
            owner.Moves++;
            return owner.Moves <= owner.ReadableMoves ? inner : throw new IOException("a block cannot be read");
        }
    }
}
