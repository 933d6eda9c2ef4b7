using Google.Protobuf;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// Queues the transactions of this client that have lost a conflict over a key. They run one after the other, so each of them commits at
/// its second attempt. If they all ran at once, they would conflict again and again. Thread-safe.
/// </summary>
internal sealed class ConflictQueues
{
    private readonly Dictionary<ByteString, Queue> _byKey = [];

    /// <returns>The first of the keys that has a queue; null if there is none.</returns>
    public ByteString? Find(IEnumerable<ByteString> keys)
    {
        lock (_byKey)
            return _byKey.Count == 0 ? null : keys.FirstOrDefault(_byKey.ContainsKey);
    }

    /// <summary>Waits for the caller's turn, in the order of arrival.</summary>
    /// <returns>The caller's turn. Disposing of it lets the next transaction run. Null if the turn did not come in time.</returns>
    public async Task<Turn?> EnterAsync(ByteString key, TimeSpan patience, CancellationToken cancellation)
    {
        Queue? queue;
        lock (_byKey)
        {
            if (!_byKey.TryGetValue(key, out queue))
                _byKey.Add(key, queue = new Queue());
            queue.Users++;
        }

        var isIn = false;
        try
        {
            isIn = await queue.Gate.WaitAsync(patience, cancellation).ConfigureAwait(false);
            return isIn ? new Turn(this, key, queue.Gate) : null;
        }
        finally
        {
            if (!isIn)
                Leave(key);
        }
    }

    private void Leave(ByteString key)
    {
        lock (_byKey)
        {
            if (--_byKey[key].Users == 0)
                _byKey.Remove(key);
        }
    }

    public sealed class Turn(ConflictQueues queues, ByteString key, SemaphoreSlim gate) : IDisposable
    {
        public ByteString Key => key;

        public void Dispose()
        {
            gate.Release();
            queues.Leave(key);
        }
    }

    private sealed class Queue
    {
        public SemaphoreSlim Gate { get; } = new(1, 1);

        public int Users { get; set; }
    }
}
