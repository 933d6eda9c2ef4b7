using Akka.Actor;
using Akka.Event;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Regions;
using TiKvActors.Storage.Resources;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Stores;

/// <summary>Whether the node's disk still has the free space that its engines need. Thread-safe.</summary>
internal sealed class DiskSpaceState
{
    private volatile string? _full;
    private long _capacity;
    private volatile StoreSpace _space = StoreSpace.Unlimited;
    private long _used;
    private int _sstFiles;

    /// <summary>The reason why no more data may be written, for display; null if there is enough space.</summary>
    public string? Full
    {
        get => _full;
        set => _full = value;
    }

    /// <summary>The size of the disk in bytes; 0 until it is known.</summary>
    public long Capacity
    {
        get => Volatile.Read(ref _capacity);
        set => Volatile.Write(ref _capacity, value);
    }

    /// <summary>The bytes that the store may still fill. There are none if it is <see cref="Full"/>.</summary>
    public long Available => Capacity > 0 ? Space.AvailableBytes : 0;

    /// <summary>Unlimited until it is known.</summary>
    public StoreSpace Space
    {
        get => _space;
        set => _space = value;
    }

    /// <inheritdoc cref="StoreEngines.UsedBytes"/>
    public long Used
    {
        get => Volatile.Read(ref _used);
        set => Volatile.Write(ref _used, value);
    }

    /// <summary>The number of the data engine's SST files.</summary>
    public int SstFiles
    {
        get => Volatile.Read(ref _sstFiles);
        set => Volatile.Write(ref _sstFiles, value);
    }
}

/// <summary>
/// Measures the free space on a node's disk at regular intervals. Writes are refused while the engines still have space
/// to flush, merge and compact: RocksDB itself stops only at the first write that finds no space.
/// </summary>
internal sealed class DiskMonitor(string directory, DiskSettings settings, StoreEngines engines, DiskSpaceState state)
    : UntypedActor,
        IWithTimers
{
    private sealed record Poll;

    private sealed record PollFreeSpace;

    /// <summary>A disk this close to its reserve is polled more often: it may fill within one interval.</summary>
    private const long NearReserveBytes = 1L << 30;
    private const int PollsNearReserve = 10;

    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
    private bool _isFreeSpaceUnknown;
    private bool _hasWarnedOfSstFiles;

    public ITimerScheduler Timers { get; set; } = null!;

    public static Props Props(string directory, DiskSettings settings, StoreEngines engines, DiskSpaceState state) =>
        Akka
            .Actor.Props.Create(() => new DiskMonitor(directory, settings, engines, state))
            .WithDispatcher("tikv.internal.dispatchers.slow");

    protected override void PreStart()
    {
        Measure();
        Timers.StartPeriodicTimer("poll", new Poll(), settings.CheckInterval);
    }

    /// <summary>If the engines close because the disk has filled suddenly, reports must name that cause.</summary>
    protected override void PostStop() => MeasureFreeSpace();

    protected override void OnReceive(object message)
    {
        if (message is Poll)
            Measure();
        else if (message is PollFreeSpace)
            MeasureFreeSpace();
        else
            Unhandled(message);

        if (state.Available < NearReserveBytes)
            Timers.StartSingleTimer("free", new PollFreeSpace(), settings.CheckInterval / PollsNearReserve);
    }

    private void CountSstFiles()
    {
        state.SstFiles = engines.Data.Counters.CountSstFiles();
        if (state.SstFiles <= engines.Data.MaxOpenSstFiles || _hasWarnedOfSstFiles)
            return;
        _hasWarnedOfSstFiles = true;
        _log.TooManySstFiles(state.SstFiles, engines.Data.MaxOpenSstFiles);
    }

    private void Measure()
    {
        CountSstFiles();
        state.Used = engines.UsedBytes;
        MeasureFreeSpace();
    }

    private void MeasureFreeSpace()
    {
        long free;
        try
        {
            free = DiskSpace.FreeBytes(directory);
            state.Space = new StoreSpace(free, settings.ReserveBytes);
            state.Capacity = DiskSpace.TotalBytes(directory);
            _isFreeSpaceUnknown = false;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // Keep the last known state. If the disk is gone, the engines will report it.
            if (!_isFreeSpaceUnknown)
                _log.FreeSpaceUnknown(directory, e);
            _isFreeSpaceUnknown = true;
            return;
        }

        var wasFull = state.Full is not null;
        var isFull = state.Space.IsFull;
        state.Full = isFull
            ? $"the disk of {directory} has {free >> 20} MiB free, "
                + $"less than the {settings.ReserveBytes >> 20} MiB of tikv.disk.reserve"
            : null;
        if (isFull && !wasFull)
            _log.DiskFull(state.Full!);
        else if (wasFull && !isFull)
            _log.DiskHasRoom(directory, free >> 20);
    }
}
