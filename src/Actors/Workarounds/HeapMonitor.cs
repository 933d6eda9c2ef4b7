using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Workarounds;

/// <summary>
/// Detects that .NET's heap is nearly full. Quotas keep a node's own data far below that. This catches what they
/// don't count: the application's objects, other nodes of the process, and messages for nodes that hang. Thread-safe.
/// </summary>
/// <remarks>
/// .NET reports how much of the heap is live only after a collection, and collects only when something is allocated. So
/// this class forces collections, even in an application's process, but only while the heap seems nearly full. This
/// becomes unnecessary once .NET collects on its own in an idle process that is near its heap limit.
/// </remarks>
/// <param name="usedBytes">Returns the size of all objects, including garbage.</param>
/// <param name="collect">Collects all garbage.</param>
internal sealed class HeapMonitor(long limitBytes, Func<long> usedBytes, Action collect, TimeProvider time)
{
    private const double NearlyFull = 0.85;

    /// <summary>The pause after a collection is at least this many times as long as the collection.</summary>
    private const int PausesPerCollection = 10;

    private static readonly TimeSpan _sampleInterval = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan _minCollectionPause = TimeSpan.FromSeconds(1);

    private readonly Lock _gate = new();
    private long _nextSample = long.MinValue;
    private long _nextCollection = long.MinValue;
    private volatile bool _isNearlyFull;

    public static HeapMonitor OfProcess { get; } =
        new(
            ProcessLimits.Read().HeapBytes,
            () => GC.GetTotalMemory(forceFullCollection: false),
            GC.Collect,
            TimeProvider.System
        );

    /// <summary>The reason that clients and administrators are given while the heap is nearly full.</summary>
    public string Description { get; } =
        $"the process uses more than {NearlyFull * 100} % of its heap limit of {limitBytes >> 20} MiB";

    /// <summary>
    /// Returns whether the heap is nearly full. If it seems so, the call first collects garbage, unless it just has.
    /// </summary>
    public bool IsNearlyFull()
    {
        if (time.GetTimestamp() < Volatile.Read(ref _nextSample) || !_gate.TryEnter())
            return _isNearlyFull;
        try
        {
            return _isNearlyFull = Sample();
        }
        finally
        {
            Volatile.Write(ref _nextSample, After(_sampleInterval));
            _gate.Exit();
        }
    }

    private bool Sample()
    {
        if (usedBytes() <= limitBytes * NearlyFull)
            return false;
        var began = time.GetTimestamp();
        // The size may be mostly garbage, so until the next collection the result of the last one counts.
        if (began < _nextCollection)
            return _isNearlyFull;
        // Without this, a node that refuses all requests would allocate nothing, and so never get rid of its garbage.
        collect();
        var pause = time.GetElapsedTime(began) * PausesPerCollection;
        _nextCollection = After(pause > _minCollectionPause ? pause : _minCollectionPause);
        return usedBytes() > limitBytes * NearlyFull;
    }

    private long After(TimeSpan span) => time.GetTimestamp() + (long)(span.TotalSeconds * time.TimestampFrequency);
}
