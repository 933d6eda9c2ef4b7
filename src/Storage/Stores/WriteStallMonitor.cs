using TiKvActors.Storage.Engines;

namespace TiKvActors.Storage.Stores;

/// <summary>
/// Monitors the flushes and compactions of both engines, and distinguishes a write stall from a disk that hangs. May
/// block on disk I/O. Not thread-safe.
/// </summary>
internal sealed class WriteStallMonitor(StoreEngines engines)
{
    private readonly CompactionBacklog _data = engines.Data.Backlog;
    private readonly CompactionBacklog _journal = engines.Journal.Backlog;
    private long? _progress;

    /// <summary>Returns how far the engines are behind, from 0 (not at all) to 1 (RocksDB stalls writes).</summary>
    public double Measure()
    {
        // A damaged engine doesn't compact, so slower writes would not let it catch up.
        var ofData = Math.Max(_data.OfFlushes, engines.Data.Damage is null ? _data.OfCompactions : 0);
        return Math.Max(ofData, Math.Max(_journal.OfFlushes, _journal.OfCompactions));
    }

    /// <summary>
    /// Restarts the timeouts of writes that RocksDB stalls, if flushes or compactions have advanced since the last
    /// call. On a disk that hangs they haven't, so the writes time out.
    /// </summary>
    /// <exception cref="IOException">A directory can't be read.</exception>
    public void TolerateStalledWrites()
    {
        var before = _progress;
        // The engines share their background threads, so one may wait for a compaction of the other.
        _progress = _data.IsStalled || _journal.IsStalled ? _data.ReadProgress() + _journal.ReadProgress() : null;
        if (before is null || _progress == before)
            return;
        if (_data.IsStalled)
            engines.Data.RestartTimeouts();
        if (_journal.IsStalled)
            engines.Journal.RestartTimeout();
    }
}
