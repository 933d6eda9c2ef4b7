namespace TiKvActors.Storage.Data;

/// <summary>
/// Keeps snapshots between the requests of a client that reads one state in several pages. A reader takes its snapshot
/// out, and puts it back for the next page. Snapshots whose client has gone are closed. Thread-safe.
/// </summary>
internal sealed class PinnedSnapshots(IDataEngine engine, TimeProvider time) : IDisposable
{
    /// <summary>How long a snapshot waits for the next page.</summary>
    public static readonly TimeSpan IdleTime = TimeSpan.FromMinutes(2);

    private const int MaxCount = 256;

    private readonly Lock _gate = new();
    private readonly Dictionary<ulong, (PinnedSnapshot Snapshot, ITimer Expiry)> _idle = [];
    private bool _isDisposed;

    /// <summary>
    /// Returns a snapshot of the present, which the caller disposes of or passes to <see cref="Put"/>.
    /// </summary>
    public PinnedSnapshot Open(ulong regionId) => new(engine.NewSnapshot(), regionId);

    /// <returns>The snapshot, which now belongs to the caller; null if none.</returns>
    public PinnedSnapshot? Take(ulong id)
    {
        lock (_gate)
        {
            if (!_idle.Remove(id, out var pinned))
                return null;
            pinned.Expiry.Dispose();
            return pinned.Snapshot;
        }
    }

    /// <summary>Keeps a snapshot under an id. If that is impossible, closes it: the client then starts over.</summary>
    public void Put(ulong id, PinnedSnapshot snapshot)
    {
        lock (_gate)
        {
            if (_isDisposed || _idle.Count >= MaxCount || _idle.ContainsKey(id))
                snapshot.Data.Dispose();
            else
                _idle.Add(
                    id,
                    (
                        snapshot,
                        time.CreateTimer(_ => Take(id)?.Data.Dispose(), null, IdleTime, Timeout.InfiniteTimeSpan)
                    )
                );
        }
    }

    public void Dispose()
    {
        lock (_gate)
        {
            _isDisposed = true;
            foreach (var id in _idle.Keys.ToList())
                Take(id)!.Data.Dispose();
        }
    }
}

/// <summary>A snapshot of the data engine, and the region that is read from it.</summary>
internal sealed record PinnedSnapshot(IDataSnapshot Data, ulong RegionId);
