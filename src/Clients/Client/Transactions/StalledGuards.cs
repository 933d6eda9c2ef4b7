using Google.Protobuf;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// The guards for which retries neither queue nor lock for a while, because a body has stalled in its turn. It was
/// probably waiting for a competitor, through a mutex or a nested transaction, and so would the next one. Thread-safe.
/// </summary>
internal sealed class StalledGuards(TimeProvider time)
{
    private const int MaxGuards = 1024;

    /// <summary>A guard is remembered for this multiple of its stall, which bounds the time lost to stalls.</summary>
    private const int MemoryFactor = 30;

    private readonly Dictionary<ByteString, (long Since, TimeSpan Stall)> _guards = [];

    public void Add(ByteString guard, TimeSpan stall)
    {
        lock (_guards)
        {
            if (_guards.Count == MaxGuards)
                _guards.Clear();
            _guards[guard] = (time.GetTimestamp(), stall);
        }
    }

    public bool Contains(ByteString guard)
    {
        lock (_guards)
            return _guards.TryGetValue(guard, out var last)
                && time.GetElapsedTime(last.Since) < MemoryFactor * last.Stall;
    }
}
