namespace TiKvActors.Raft;

/// <summary>Divides the memory for cached log entries among the leaders of a store. Thread-safe.</summary>
internal sealed class EntryCacheBudget(long totalBytes)
{
    private int _leaders;

    /// <summary>The bytes of entries that each leader may keep for followers that are behind.</summary>
    public long Bytes => totalBytes / Math.Max(1, Volatile.Read(ref _leaders));

    /// <summary>Sets the number of leaders. Each applies its new share the next time that its log changes.</summary>
    public void DivideAmong(int leaders) => Volatile.Write(ref _leaders, leaders);
}
