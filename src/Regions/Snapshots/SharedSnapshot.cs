using System.Collections.Concurrent;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Snapshots;

/// <summary>
/// An engine snapshot shared by several reads on different readers. It is closed when the last of them is done. Taking
/// it needs a mutex but no disk access, so a peer does it on its own thread.
/// </summary>
internal sealed class SharedSnapshot
{
    private readonly OpenSnapshots _open;
    private int _users;

    public SharedSnapshot(IDataSnapshot snapshot, int users, OpenSnapshots open)
    {
        Data = snapshot;
        _users = users;
        _open = open;
        open.Add(this);
    }

    public IDataSnapshot Data { get; }

    public void Release()
    {
        if (Interlocked.Decrement(ref _users) == 0)
            Close();
    }

    public void Close()
    {
        _open.Remove(this);
        Data.Dispose();
    }
}

/// <summary>
/// The snapshots that readers still use. A reader may stop with reads in its mailbox, and the snapshots of these reads
/// must not keep the engine open forever.
/// </summary>
internal sealed class OpenSnapshots
{
    private readonly ConcurrentDictionary<SharedSnapshot, byte> _snapshots = new();

    public void Add(SharedSnapshot snapshot) => _snapshots.TryAdd(snapshot, 0);

    public void Remove(SharedSnapshot snapshot) => _snapshots.TryRemove(snapshot, out _);

    /// <summary>Closes all snapshots. Called when all readers have stopped.</summary>
    public void CloseAll()
    {
        foreach (var snapshot in _snapshots.Keys)
            snapshot.Close();
    }
}
