using Google.Protobuf;
using TiKvActors.Client.Transport;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// Queues the transactions of this client that have lost a conflict over a key. They run one after the other, so each of them commits at
/// its second attempt. If they all ran at once, they would conflict again and again. Thread-safe.
/// </summary>
internal sealed class ConflictQueues(ICallerQueue callers, TimeProvider time)
{
    /// <summary>The waiting callers, for each key whose turn some caller has.</summary>
    private readonly Dictionary<ByteString, Queue<TaskCompletionSource>> _byKey = [];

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
        var waiter = new TaskCompletionSource();
        lock (_byKey)
        {
            if (_byKey.TryAdd(key, []))
                return new Turn(this, key);
            _byKey[key].Enqueue(waiter);
        }

        await waiter.Task.WaitAsync(patience > TimeSpan.Zero ? patience : TimeSpan.Zero, time, cancellation)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!waiter.TrySetCanceled(CancellationToken.None))
            return new Turn(this, key);
        cancellation.ThrowIfCancellationRequested();
        return null;
    }

    private void PassOn(ByteString key)
    {
        TaskCompletionSource? next;
        lock (_byKey)
        {
            if (!_byKey[key].TryDequeue(out next))
            {
                _byKey.Remove(key);
                return;
            }
        }

        callers.AddCaller(() =>
        {
            if (!next.TrySetResult())
                PassOn(key);
        });
    }

    public sealed class Turn(ConflictQueues queues, ByteString key) : IDisposable
    {
        public ByteString Key => key;

        public void Dispose() => queues.PassOn(key);
    }
}
