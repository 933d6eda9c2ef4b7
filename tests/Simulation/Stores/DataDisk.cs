using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// The disk of a data engine, and the effects of a crash. Batches become visible immediately, and durable with the next
/// sync. A power failure removes all batches after some moment since that sync. An ingested file is durable on its own,
/// even if batches before it are lost.
/// </summary>
internal sealed class DataDisk
{
    /// <param name="Ingested">If the change is an ingested file, its effect on a state; otherwise null.</param>
    private readonly record struct Change(DataState After, Func<DataState, DataState>? Ingested);

    private readonly List<Change> _unsynced = [];

    public DataState Synced { get; private set; } = DataState.Empty;

    public DataState State => _unsynced.Count == 0 ? Synced : _unsynced[^1].After;

    public SimStaging Staging => field ??= new(this);

    public void Write(DataState after) => _unsynced.Add(new Change(after, null));

    public void Ingest(ColumnFamily family, IReadOnlyList<KeyValue> rows)
    {
        DataState Take(DataState state)
        {
            var into = state[family];
            foreach (var row in rows)
                into = into.With(row.Key, row.Value.ToByteArray());
            return state.With(family, into);
        }

        _unsynced.Add(new Change(Take(State), Take));
    }

    public void Sync()
    {
        Synced = State;
        _unsynced.Clear();
    }

    /// <summary>
    /// Terminates the process, but not the machine: the operating system still writes everything that it was given.
    /// </summary>
    public void Kill() => Staging.Kill();

    public void LosePower(World world)
    {
        var kept = world.Random.Next(_unsynced.Count + 1);
        var state = kept == 0 ? Synced : _unsynced[kept - 1].After;
        if (kept < _unsynced.Count)
            world.Coverage.Count("disk: unsynced batches lost", _unsynced.Count - kept);
        foreach (var change in _unsynced.Skip(kept))
        {
            if (change.Ingested is null)
                continue;
            world.Coverage.Count("disk: ingested file outlives lost batches");
            state = change.Ingested(state);
        }

        _unsynced.Clear();
        Synced = state;
        Staging.LosePower(world);
    }
}
