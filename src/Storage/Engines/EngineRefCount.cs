using RocksDbSharp;

namespace TiKvActors.Storage.Engines;

/// <summary>
/// Counts the users of an engine, and admits no new ones once the engine is closing. RocksDB must not be closed while a
/// call is running or a snapshot or iterator exists.
/// </summary>
internal sealed class EngineRefCount(string name)
{
    // The state is the number of users. While the gate is closing or closed, this constant is added to it.
    private const int Closing = int.MinValue / 2;

    [ThreadStatic]
    private static bool _perfCountersDisabled;

    private readonly object _empty = new();
    private int _state;

    /// <exception cref="ObjectDisposedException">The engine is closing or closed.</exception>
    public void Enter()
    {
        if (!TryEnter())
            throw new ObjectDisposedException(name);
    }

    /// <summary>Enters until the result is disposed.</summary>
    public Scope EnterScope()
    {
        Enter();
        return new Scope(this);
    }

    /// <returns>False if the engine is closing or closed.</returns>
    public bool TryEnter()
    {
        if (Interlocked.Increment(ref _state) > 0)
        {
            if (!_perfCountersDisabled)
                DisablePerfCounters();
            return true;
        }

        Exit();
        return false;
    }

    /// <summary>Enters once more, even while the gate is closing. The caller must already be inside.</summary>
    public void EnterNested() => Interlocked.Increment(ref _state);

    public void Exit()
    {
        if (Interlocked.Decrement(ref _state) != Closing)
            return;
        lock (_empty)
            Monitor.PulseAll(_empty);
    }

    /// <summary>
    /// Turns off RocksDB's performance counters on the current thread. They count every comparison of keys, which took
    /// 5 % of a store's CPU, and nothing reads them.
    /// </summary>
    private static void DisablePerfCounters()
    {
        Native.Instance.rocksdb_set_perf_level(PerfLevel.Disable);
        _perfCountersDisabled = true;
    }

    /// <returns>False if the gate was already closed.</returns>
    /// <exception cref="StorageException">
    /// The engine was still in use when the time was over. It stays open.
    /// </exception>
    public bool Close(TimeSpan timeout)
    {
        int users;
        do
        {
            users = Volatile.Read(ref _state);
            if (users < 0)
                return false;
        } while (Interlocked.CompareExchange(ref _state, users + Closing, users) != users);

        if (WaitUntilEmpty(timeout))
            return true;
        var left = Interlocked.Add(ref _state, -Closing);
        throw new StorageException(
            $"{name} cannot be closed: {left} snapshots, "
                + $"cursors or calls are still in use after {timeout.TotalSeconds:0.#} s"
        );
    }

    private bool WaitUntilEmpty(TimeSpan timeout)
    {
        var started = Environment.TickCount64;
        lock (_empty)
        {
            while (Volatile.Read(ref _state) != Closing)
            {
                var left = timeout.TotalMilliseconds - (Environment.TickCount64 - started);
                if (left <= 0)
                    return false;
                Monitor.Wait(_empty, TimeSpan.FromMilliseconds(left));
            }
        }
        return true;
    }

    public readonly ref struct Scope(EngineRefCount count)
    {
        public void Dispose() => count.Exit();
    }
}
