using TiKvActors.Client.Transport;

namespace TiKvActors.Client.Transactions;

/// <summary>Serializes callers with the same key, in FIFO order. Thread-safe.</summary>
internal sealed class KeyedMutex<TKey>(IContinuationQueue callers, TimeProvider time)
    where TKey : class
{
    /// <summary>The waiting callers, for each key that some caller holds.</summary>
    private readonly Dictionary<TKey, Queue<TaskCompletionSource>> _byKey = [];

    public bool IsEmpty
    {
        get
        {
            lock (_byKey)
                return _byKey.Count == 0;
        }
    }

    public bool IsHeld(TKey key)
    {
        lock (_byKey)
            return _byKey.ContainsKey(key);
    }

    /// <returns>Null if another caller holds the key.</returns>
    public Ticket? TryEnter(TKey key)
    {
        lock (_byKey)
            return _byKey.TryAdd(key, []) ? new Ticket(this, key) : null;
    }

    /// <returns>
    /// The caller's ticket. Disposing of it lets the next caller run. Null after the timeout.
    /// </returns>
    public async ValueTask<Ticket?> EnterAsync(TKey key, TimeSpan timeout, CancellationToken cancellation)
    {
        TaskCompletionSource waiter;
        lock (_byKey)
        {
            if (TryEnter(key) is { } ticket)
                return ticket;
            waiter = new TaskCompletionSource();
            _byKey[key].Enqueue(waiter);
        }

        await waiter
            .Task.WaitAsync(timeout > TimeSpan.Zero ? timeout : TimeSpan.Zero, time, cancellation)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!waiter.TrySetCanceled(CancellationToken.None))
            return new Ticket(this, key);
        cancellation.ThrowIfCancellationRequested();
        return null;
    }

    private void PassOn(TKey key)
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

    public sealed class Ticket(KeyedMutex<TKey> queues, TKey key) : IDisposable
    {
        private TKey? _held = key;

        /// <summary>Null once the ticket is returned.</summary>
        public TKey? Key => _held;

        /// <summary>
        /// Returns the ticket if its holder has to wait for another key, whose owner may be waiting for this one.
        /// </summary>
        public void NoteWaitFor(TKey awaited)
        {
            if (!awaited.Equals(_held))
                Dispose();
        }

        public void Dispose()
        {
            if (Interlocked.Exchange(ref _held, null) is { } held)
                queues.PassOn(held);
        }
    }
}
