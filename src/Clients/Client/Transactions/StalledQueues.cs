using Google.Protobuf;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// The keys for which retries neither queue nor lock for a while, because a body has stalled at the head of the queue.
/// It was probably waiting for a competitor, through a mutex or a nested transaction, and so would the next one.
/// Thread-safe.
/// </summary>
internal sealed class StalledQueues(TimeProvider time)
{
    private const int MaxQueues = 1024;

    /// <summary>A queue is remembered for this multiple of its stall, which bounds the time lost to stalls.</summary>
    private const int MemoryFactor = 30;

    private readonly Dictionary<ByteString, (long Since, TimeSpan Stall)> _queues = [];

    public void Add(ByteString queueKey, TimeSpan stall)
    {
        lock (_queues)
        {
            if (_queues.Count == MaxQueues)
                _queues.Clear();
            _queues[queueKey] = (time.GetTimestamp(), stall);
        }
    }

    public bool Contains(ByteString queueKey)
    {
        lock (_queues)
            return _queues.TryGetValue(queueKey, out var last)
                && time.GetElapsedTime(last.Since) < MemoryFactor * last.Stall;
    }
}
