using Akka.Actor;
using Akka.Event;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Journal;
using TiKvActors.Regions.Snapshots;
using TiKvActors.Storage;
using TiKvActors.Storage.Engines;
using TiKvActors.Storage.Resources;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Nodes;

/// <summary>Opens and closes a node's engines, and attaches them to Akka.Persistence. Thread-safe.</summary>
internal sealed class EngineOwner(ActorSystem system, TikvSettings settings, FailPoints failPoints, ILoggingAdapter log)
{
    /// <summary>
    /// The least free space with which the engines are opened: RocksDB writes files while it recovers.
    /// </summary>
    private const long RecoveryBytes = 16 << 20;

    private readonly Lock _gate = new();
    private StoreEngines? _open;
    private bool _terminated;
    private bool _hasBeenOpen;

    public OpenSnapshots Snapshots { get; } = new();

    /// <summary>
    /// Whether RocksDB is open. This is also true before the store serves and after it has stopped serving.
    /// </summary>
    public bool HoldsDirectory
    {
        get
        {
            lock (_gate)
                return _open is not null;
        }
    }

    /// <summary>Null until the engines were opened. Reopened engines keep their cache.</summary>
    public SharedBlockCache? BlockCache { get; private set; }

    public StoreEngines Open()
    {
        lock (_gate)
        {
            ObjectDisposedException.ThrowIf(_terminated, system);
            var free = DiskSpace.FreeBytes(settings.DataDirectory);
            if (free < Math.Min(settings.Disk.ReserveBytes, RecoveryBytes))
            {
                throw _hasBeenOpen
                    ? new StorageException(
                        $"the disk of {settings.DataDirectory} has only {free >> 20} MiB free: "
                            + "free some space, then the store restarts automatically"
                    )
                    : DiskSpace.Exhausted(settings.DataDirectory, free);
            }

            var storage = StorageExtension.Get(system);
            var engines = StoreEngines.Open(
                settings.DataDirectory,
                new StoreEnginesOptions
                {
                    Settings = settings.Storage,
                    BlockCache = BlockCache ??= new SharedBlockCache(settings.Storage.BlockCacheBytes),
                    FailPoints = failPoints,
                    Support = settings.Peer.Raft.ElectionTimeout,
                    // Only nodes that may run PD are configured with the API mode; other nodes learn it from PD.
                    Expected = new ExpectedIdentity(ApiVersion: settings.PdEnabled ? settings.ApiVersion : null),
                }
            );
            _open = engines;
            storage.Attach(_open);
            _hasBeenOpen = true;
            return _open;
        }
    }

    /// <exception cref="StorageException">A read or write has not ended in time. Call the method again.</exception>
    public void Close() => Close(engines => engines.Dispose());

    /// <summary>
    /// Closes the engines for a caller that will not retry. Reads and writes that have not ended in time are waited for
    /// in the background.
    /// </summary>
    public void CloseEventually() => Close(engines => engines.CloseEventually());

    private void Close(Action<StoreEngines> close)
    {
        lock (_gate)
        {
            if (_open is null)
                return;
            if (!_terminated)
                StorageExtension.Get(system).Detach();
            Snapshots.CloseAll();
            // The disk of a failed engine may hang.
            if (!_open.Journal.Failed.IsCompleted && !_open.Data.Failed.IsCompleted)
                TrySave(_open.SaveSyncPositions);
            close(_open);
            _open = null;
        }
    }

    /// <summary>Writes a file without which the node can continue, or close. Logs a failure.</summary>
    public void TrySave(Action save)
    {
        try
        {
            save();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            log.SyncPositionsNotSaved(settings.DataDirectory, e);
        }
    }

    /// <summary>Closes the engines permanently, after all actors that used them have stopped.</summary>
    public void Terminate()
    {
        lock (_gate)
            _terminated = true;
        // The node's next actor system has its own cache, and the garbage collector may not free this one for hours.
        BlockCache?.Release();
        CloseEventually();
    }
}
