using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage;
using TiKvActors.Storage.Caching;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Peers;

/// <summary>A request was still reading at its deadline, or has read too many bytes.</summary>
internal sealed class ReadDeadlineException() : Exception("the deadline has passed");

/// <summary>
/// Ends the reads of one request soon after a deadline, with a <see cref="ReadDeadlineException"/>. So no loop over
/// keys, ranges or versions needs a check of its own. A request that takes only a few steps always finishes. Doesn't
/// own the snapshot; not thread-safe.
/// </summary>
/// <param name="read">A read that also ends when its caller has left.</param>
internal sealed class DeadlineSnapshot(
    IDataSnapshot snapshot,
    TimeSpan deadline,
    MonotonicClock clock,
    ReadRequest? read = null
) : IDataSnapshot
{
    private int _steps;
    private long _valueBytes;

    public int StepsBetweenClockReadings { get; init; } = 128;

    /// <summary>The total size of values at which the reads end, as they do at the deadline.</summary>
    public long MaxValueBytes { get; init; } = long.MaxValue;

    public byte[]? Get(ColumnFamily family, ReadOnlySpan<byte> regionKey)
    {
        Step();
        var value = snapshot.Get(family, regionKey);
        Count(value);
        return value;
    }

    public IRangeCursor OpenCursor(
        ColumnFamily family,
        ReadOnlySpan<byte> start,
        ReadOnlySpan<byte> end,
        bool fillCache = true
    )
    {
        Step();
        return new ScanCursor(this, snapshot.OpenCursor(family, start, end, fillCache));
    }

    public IForwardCursor OpenVersionCursor(ReadOnlySpan<byte> start, ReadOnlySpan<byte> end)
    {
        Step();
        return new Cursor<IForwardCursor>(this, snapshot.OpenVersionCursor(start, end));
    }

    public RegionLocalState? ReadRegionState(ulong regionId) => snapshot.ReadRegionState(regionId);

    public RaftApplyState? ReadApplyState(ulong regionId) => snapshot.ReadApplyState(regionId);

    public CachedRecord? FindCached(ReadOnlySpan<byte> regionKey)
    {
        if (snapshot.FindCached(regionKey) is not { } cached)
            return null;
        Step();
        Count(cached.Value.Span);
        return cached;
    }

    public void Cache(ReadOnlySpan<byte> regionKey, CachedRecord record) => snapshot.Cache(regionKey, record);

    public bool HasRoomInCache(ReadOnlySpan<byte> regionKey, int valueBytes) =>
        snapshot.HasRoomInCache(regionKey, valueBytes);

    public void CacheNextCommit(ReadOnlySpan<byte> regionKey, ulong newestTs) =>
        snapshot.CacheNextCommit(regionKey, newestTs);

    public void Dispose() { }

    private void Step()
    {
        _steps++;
        if (_steps % StepsBetweenClockReadings == 0 && (clock.Now >= deadline || read is { IsCanceled: true }))
            throw new ReadDeadlineException();
    }

    private ReadOnlySpan<byte> Count(ReadOnlySpan<byte> value)
    {
        _valueBytes += value.Length;
        return _valueBytes <= MaxValueBytes ? value : throw new ReadDeadlineException();
    }

    private sealed class ScanCursor(DeadlineSnapshot owner, IRangeCursor cursor)
        : Cursor<IRangeCursor>(owner, cursor),
            IRangeCursor
    {
        public void SeekToFirst() => Step().SeekToFirst();

        public void SeekToLast() => Step().SeekToLast();

        public void Prev() => Step().Prev();
    }

    private class Cursor<T>(DeadlineSnapshot owner, T cursor) : IForwardCursor
        where T : IForwardCursor
    {
        private bool _hasMoved;

        public bool Valid => cursor.Valid;

        public ReadOnlySpan<byte> Key => cursor.Key;

        public ReadOnlySpan<byte> Value => owner.Count(cursor.Value);

        public void Seek(ReadOnlySpan<byte> regionKey) => Step().Seek(regionKey);

        public void Next() => Step().Next();

        public void Dispose() => cursor.Dispose();

        protected T Step()
        {
            // Scanners position their cursor in their constructor, where nobody would dispose of it.
            if (_hasMoved)
                owner.Step();
            _hasMoved = true;
            return cursor;
        }
    }
}
