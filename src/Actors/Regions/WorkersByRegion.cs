namespace TiKvActors.Actors.Regions;

/// <summary>A pool of workers, sharded by region. A region always uses the same one. Thread-safe.</summary>
internal sealed class WorkersByRegion<T>(IReadOnlyList<T> workers)
{
    public T First => workers[0];

    // A split takes one id for the region and one for each peer, so with three replicas ids often differ by four. They
    // have to be hashed, or one of four workers would get all regions.
    public T Of(ulong regionId) => workers[(int)((uint)HashCode.Combine(regionId) % workers.Count)];
}
