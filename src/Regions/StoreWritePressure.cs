using TiKvActors.Protocol.Common;

namespace TiKvActors.Regions;

/// <summary>
/// How far a store is behind the writes that it has accepted. All its peers share it. See docs/internals/overload.md.
/// Thread-safe.
/// </summary>
internal sealed class StoreWritePressure
{
    private readonly double _backlogBytes;
    private double _ofEngines;
    private double _ofGarbage;

    /// <param name="backlogBytes">
    /// The leaders' backlog at which the pressure is 1. Followers may have twice as much.
    /// </param>
    public StoreWritePressure(long backlogBytes = long.MaxValue)
    {
        _backlogBytes = backlogBytes;
        RateLimiter = new WriteRateLimiter(() => Level);
    }

    /// <summary>How far flushes and compactions are behind, from 0 to 1.</summary>
    public double OfEngines
    {
        get => Volatile.Read(ref _ofEngines);
        set => Volatile.Write(ref _ofEngines, value);
    }

    /// <summary>How far GC is behind, from 0 to 1.</summary>
    public double OfGarbage
    {
        get => Volatile.Read(ref _ofGarbage);
        set => Volatile.Write(ref _ofGarbage, value);
    }

    /// <summary>
    /// 0 while the store keeps up. Only the leaders' backlog raises it above 1, where writes almost stop.
    /// </summary>
    public double Level => Math.Max(OfGarbage, Math.Max(OfEngines, OfLeaders));

    /// <summary>The bytes of the leaders' entries that wait for the journal or an applier.</summary>
    internal AtomicCounter LeaderBacklog { get; } = new();

    /// <summary>
    /// The same for all other peers. They are counted separately, so that neither kind can starve the other.
    /// </summary>
    internal AtomicCounter FollowerBacklog { get; } = new();

    public bool AreFollowersFull => FollowerBacklog.Value >= 2 * _backlogBytes;

    /// <summary>Whether the store refuses imports, to keep its remaining write rate for clients.</summary>
    internal bool RefusesImports => Math.Max(OfEngines, OfLeaders) >= 0.5;

    internal WriteRateLimiter RateLimiter { get; }

    internal string Reason
    {
        get
        {
            if (OfGarbage > Math.Max(OfEngines, OfLeaders))
                return "the store's garbage collection is behind";
            return OfEngines >= OfLeaders
                ? "the store's flushes or compactions are behind"
                : "the store's journal or appliers are behind";
        }
    }

    private double OfLeaders => (2 * LeaderBacklog.Value / _backlogBytes) - 1;
}
