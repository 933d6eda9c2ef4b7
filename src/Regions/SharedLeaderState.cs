using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions;

/// <summary>
/// The state that a leader publishes to other threads as long as it leads one range of keys. A split or a merge begins
/// a new leadership, so the load is counted for the range that it had. Thread-safe.
/// </summary>
internal sealed class SharedLeaderState(LeadershipTable store, Region region, RegionLoad load, TimeSpan beganAt)
{
    private readonly Lock _gate = new();
    private LoadTotals _taken = load.Totals;
    private LoadTotals? _final;
    private LoadTotals _reported = load.Totals;
    private TimeSpan _reportedAt = beganAt;
    private bool _hasReported;
    private RegionHeartbeat? _heartbeat;
    private RangeSize? _size;
    private long _logLag;

    /// <summary>Whether the store knows that there was a change since the last heartbeat.</summary>
    private volatile bool _hasChanged;

    public ulong RegionId { get; } = region.Id;

    public ulong Version { get; } = region.RegionEpoch.Version;

    public ByteString StartKey { get; } = region.StartKey;

    public ByteString EndKey { get; } = region.EndKey;

    /// <summary>The estimated size of the region; 0 until it is measured, and after the end.</summary>
    public long Bytes
    {
        get
        {
            lock (_gate)
                return _size?.Bytes ?? 0;
        }
    }

    /// <summary>The estimated number of rows; null until the region is measured, and after the end.</summary>
    public long? Rows
    {
        get
        {
            lock (_gate)
                return _size?.Rows;
        }
    }

    /// <summary>
    /// The entries that the slowest follower lacks.
    /// </summary>
    public long LogLag
    {
        get => Volatile.Read(ref _logLag);
        set => Volatile.Write(ref _logLag, value);
    }

    /// <param name="size">Null if unknown.</param>
    public void SetSize(RangeSize? size)
    {
        lock (_gate)
        {
            if (_size == size)
                return;
            _size = size;
        }

        NoteChange();
    }

    /// <param name="heartbeat">What PD should know of the region, without statistics.</param>
    public void SetHeartbeat(RegionHeartbeat heartbeat)
    {
        lock (_gate)
            _heartbeat = heartbeat;
        NoteChange();
    }

    /// <summary>
    /// Marks the region for its store's next report. Only the first call after a heartbeat takes a lock.
    /// </summary>
    internal void NoteChange()
    {
        if (_hasChanged)
            return;
        _hasChanged = true;
        store.NoteChange(RegionId);
    }

    /// <summary>
    /// Returns a heartbeat for PD, with the load since the last one that had statistics; null if none is set yet.
    /// </summary>
    /// <param name="lastReportAt">
    /// When the store last reported. A region that was omitted had no load until then.
    /// </param>
    public RegionHeartbeat? TakeHeartbeat(TimeSpan lastReportAt, TimeSpan now)
    {
        _hasChanged = false;
        lock (_gate)
        {
            // PD limits moves by the region's size, so it must not take an unknown size for 0. It keeps the last one
            // that it knows.
            if (_heartbeat is null || _size is not { } size)
                return _heartbeat;
            var totals = load.Totals;
            var recent = totals - _reported;
            var since = _hasReported && lastReportAt > _reportedAt ? lastReportAt : _reportedAt;
            var statistics = new RegionStatistics
            {
                ApproximateSize = (ulong)size.Bytes,
                ApproximateKeys = (ulong)size.Rows,
                WrittenBytes = (ulong)recent.WrittenBytes,
                WrittenKeys = (ulong)recent.WrittenRows,
                ReadBytes = (ulong)recent.ReadBytes,
                ReadKeys = (ulong)recent.ReadRows,
                WriteRequests = (ulong)recent.WriteRequests,
                ReadRequests = (ulong)recent.ReadRequests,
                Millis = (ulong)(now - since).TotalMilliseconds,
            };
            _reported = totals;
            _reportedAt = now;
            _hasReported = true;
            return new RegionHeartbeat(_heartbeat) { Statistics = statistics };
        }
    }

    /// <summary>Returns the load since the last call.</summary>
    public LoadTotals TakeLoad()
    {
        lock (_gate)
        {
            var before = _taken;
            _taken = _final ?? load.Totals;
            return _taken - before;
        }
    }

    /// <returns>Whether there is load that has not been taken.</returns>
    public bool End()
    {
        load.Leadership = null;
        lock (_gate)
        {
            _size = null;
            _final = load.Totals;
            return _final != _taken;
        }
    }
}
