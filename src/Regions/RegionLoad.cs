namespace TiKvActors.Regions;

/// <summary>
/// Counts the requests and data that a region's peer has served since it started. The readers add what they have read,
/// so that part is thread-safe. Only the peer's thread adds the rest. Any thread may read the totals.
/// </summary>
internal sealed class RegionLoad(StoreCounters store)
{
    private long _readBytes;
    private long _readRows;
    private long _scanTicks;
    private long _peerTicks;
    private long _writtenBytes;
    private long _writtenRows;
    private long _writeRequests;
    private long _readRequests;

    /// <summary>The leadership that is told of new load; null unless the peer leads.</summary>
    internal SharedLeaderState? Leadership { get; set; }

    public LoadTotals Totals =>
        new(
            Volatile.Read(ref _writtenBytes),
            Volatile.Read(ref _writtenRows),
            Volatile.Read(ref _readBytes),
            Volatile.Read(ref _readRows),
            Volatile.Read(ref _writeRequests),
            Volatile.Read(ref _readRequests),
            TimeSpan.FromTicks(Volatile.Read(ref _scanTicks)),
            TimeSpan.FromTicks(Volatile.Read(ref _peerTicks))
        );

    public void AddRequests(int writes, int reads)
    {
        _writeRequests += writes;
        _readRequests += reads;
        Leadership?.NoteChange();
    }

    public void AddWritten(long bytes, long rows)
    {
        _writtenBytes += bytes;
        _writtenRows += rows;
        store.WrittenBytes.Add(bytes);
        store.WrittenRows.Add(rows);
        Leadership?.NoteChange();
    }

    /// <summary>Adds the time that the peer's actor has spent on a message.</summary>
    public void AddPeerTime(TimeSpan time) => _peerTicks += time.Ticks;

    /// <summary>Adds the response to a read. Thread-safe.</summary>
    public void AddRead(long bytes, long rows)
    {
        Interlocked.Add(ref _readBytes, bytes);
        Interlocked.Add(ref _readRows, rows);
        store.ReadBytes.Add(bytes);
        store.ReadRows.Add(rows);
        Leadership?.NoteChange();
    }

    /// <summary>Adds the time that a reader has spent on a scan. Thread-safe.</summary>
    public void AddScanTime(TimeSpan time) => Interlocked.Add(ref _scanTicks, time.Ticks);
}

internal readonly record struct LoadTotals(
    long WrittenBytes,
    long WrittenRows,
    long ReadBytes,
    long ReadRows,
    long WriteRequests,
    long ReadRequests,
    TimeSpan ScanTime = default,
    TimeSpan PeerTime = default
)
{
    public static LoadTotals operator -(LoadTotals now, LoadTotals then) =>
        new(
            now.WrittenBytes - then.WrittenBytes,
            now.WrittenRows - then.WrittenRows,
            now.ReadBytes - then.ReadBytes,
            now.ReadRows - then.ReadRows,
            now.WriteRequests - then.WriteRequests,
            now.ReadRequests - then.ReadRequests,
            now.ScanTime - then.ScanTime,
            now.PeerTime - then.PeerTime
        );
}
