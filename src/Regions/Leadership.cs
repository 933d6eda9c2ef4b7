using Google.Protobuf;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Regions;

/// <summary>
/// What a leader shows to other threads for as long as it leads one range of keys. A split or a merge begins a new
/// leadership, so the load is counted for the range that it had. Thread-safe.
/// </summary>
public sealed class Leadership(Region region, RegionLoad load)
{
    private readonly Lock _gate = new();
    private LoadTotals _taken = load.Totals;
    private LoadTotals? _final;
    private long _bytes;
    private long _logLag;

    public ulong RegionId { get; } = region.Id;

    public ulong Version { get; } = region.RegionEpoch.Version;

    public ByteString StartKey { get; } = region.StartKey;

    public ByteString EndKey { get; } = region.EndKey;

    /// <summary>The estimated size of the region; 0 until it is measured, and after the end.</summary>
    public long Bytes
    {
        get => Volatile.Read(ref _bytes);
        set => Volatile.Write(ref _bytes, value);
    }

    /// <summary>
    /// The entries that the slowest follower lacked at the leader's last report to PD, or when it fell asleep.
    /// </summary>
    public long LogLag
    {
        get => Volatile.Read(ref _logLag);
        set => Volatile.Write(ref _logLag, value);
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
        Bytes = 0;
        lock (_gate)
        {
            _final = load.Totals;
            return _final != _taken;
        }
    }
}
