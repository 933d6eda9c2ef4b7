namespace TiKvActors.Regions;

/// <summary>The memory that the peers of a store share for their in-memory pessimistic locks. Thread-safe.</summary>
internal sealed class MemoryQuota(long limitBytes)
{
    private long _bytes;

    public long Bytes => Volatile.Read(ref _bytes);

    public bool TryTake(long bytes)
    {
        if (Interlocked.Add(ref _bytes, bytes) <= limitBytes)
            return true;
        Release(bytes);
        return false;
    }

    public void Release(long bytes) => Interlocked.Add(ref _bytes, -bytes);
}
