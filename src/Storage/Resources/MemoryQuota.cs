namespace TiKvActors.Storage.Resources;

/// <summary>
/// An amount of memory that several users share. Each takes bytes before it uses them, and releases them. Thread-safe.
/// </summary>
internal sealed class MemoryQuota(long limitBytes)
{
    private long _bytes;

    /// <summary>The bytes that are taken now.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    /// <param name="upTo">
    /// The fraction of the quota that may be taken afterwards. The rest is left to more urgent users.
    /// </param>
    /// <returns>False if there are not enough free bytes. Nothing is taken then.</returns>
    public bool TryTake(long bytes, double upTo = 1)
    {
        if (Interlocked.Add(ref _bytes, bytes) <= limitBytes * upTo)
            return true;
        Release(bytes);
        return false;
    }

    public void Release(long bytes) => Interlocked.Add(ref _bytes, -bytes);
}
