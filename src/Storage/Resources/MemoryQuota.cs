namespace TiKvActors.Storage.Resources;

/// <summary>
/// An amount of memory that several users share. Each takes bytes before it uses them, and releases them. Thread-safe.
/// </summary>
internal sealed class MemoryQuota(long limitBytes)
{
    private MemoryQuota? _whole;
    private double _fraction = 1;
    private long _bytes;

    /// <summary>The bytes that are taken now.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    /// <summary>The most bytes that can ever be taken.</summary>
    public long Capacity => _whole is null ? limitBytes : (long)(limitBytes * _fraction);

    /// <summary>
    /// Creates one tenant's share of this quota. It can take a fraction of what all others leave, so some memory
    /// always remains for the next tenant. See Choudhury and Hahne, "Dynamic Queue Length Thresholds for Shared-Memory
    /// Packet Switches" (1998).
    /// </summary>
    public MemoryQuota CreateShare(double fraction = 0.75) => new(limitBytes) { _whole = this, _fraction = fraction };

    /// <param name="upTo">
    /// The fraction of the quota that may be taken afterwards. The rest is left to more urgent users.
    /// </param>
    /// <param name="ofShare">The fraction of a share that may be taken afterwards, however small the share is.</param>
    /// <returns>False if there are not enough free bytes. Nothing is taken then.</returns>
    public bool TryTake(long bytes, double upTo = 1, double ofShare = 1)
    {
        var limit = Math.Ceiling(limitBytes * upTo);
        if (_whole is null)
            return TryAdd(bytes, limit);
        var held = Interlocked.Add(ref _bytes, bytes);
        var leftFree = Math.Floor(held / (_fraction * ofShare)) - held;
        if (_whole.TryAdd(bytes, limit - leftFree))
            return true;
        Interlocked.Add(ref _bytes, -bytes);
        return false;
    }

    public void Release(long bytes)
    {
        Interlocked.Add(ref _bytes, -bytes);
        _whole?.Release(bytes);
    }

    /// <summary>Never exceeds the limit, even briefly: one user's failed attempt must not fail another's.</summary>
    private bool TryAdd(long bytes, double limit)
    {
        for (var taken = Bytes; taken + bytes <= limit; taken = Bytes)
        {
            if (Interlocked.CompareExchange(ref _bytes, taken + bytes, taken) == taken)
                return true;
        }

        return false;
    }
}
