using RocksDbSharp;

namespace TiKvActors.Storage.Journal;

/// <summary>
/// Writes and syncs the changes of many callers together. Callers add their changes to the current batch. A writer
/// thread takes the batch, writes and syncs it, while the next batch fills. There is no artificial delay: the batches
/// grow with the load.
/// <para>
/// After the first failed write, all further writes are refused, because it is unknown whether the failed batch is on
/// disk.
/// </para>
/// </summary>
internal sealed class GroupCommit : IDisposable
{
    // A batch keeps its memory for reuse unless it has grown beyond this size.
    private const long KeptBatchBytes = 8L << 20;

    /// <summary>A write must end before the circuit breaker of Akka.Persistence times it out.</summary>
    private static readonly TimeSpan _maxToleratedStall = TimeSpan.FromSeconds(30);

    private readonly Action<WriteBatch> _commit;
    private readonly Action<EngineFailedException> _failed;
    private readonly TimeProvider _time;
    private readonly TimeSpan _writeTimeout;
    private readonly Thread _thread;
    private readonly ITimer _watch;
    private readonly object _gate = new();
    private Batch _filling = new();
    private Batch? _spare;
    private Batch? _committing;
    private EngineFailedException? _failure;
    private long _timeoutBegan;
    private bool _closing;
    private JournalStatistics _counters;

    /// <param name="commit">Writes and syncs a batch. Runs on the writer thread.</param>
    /// <param name="failed">Called once, after the first failure, on the writer thread or on a timer's thread.</param>
    public GroupCommit(
        string name,
        Action<WriteBatch> commit,
        Action<EngineFailedException> failed,
        TimeSpan writeTimeout,
        TimeProvider time
    )
    {
        _commit = commit;
        _failed = failed;
        _time = time;
        _writeTimeout = writeTimeout;
        _thread = new Thread(Run) { IsBackground = true, Name = name };
        _thread.Start();
        var period = writeTimeout / 4;
        _watch = time.CreateTimer(_ => FailIfStuck(), null, period, period);
    }

    public JournalStatistics Counters
    {
        get
        {
            lock (_gate)
                return _counters;
        }
    }

    /// <summary>
    /// How long the current write has taken so far, or since <see cref="RestartTimeout"/>; zero if none.
    /// </summary>
    public TimeSpan Stall
    {
        get
        {
            lock (_gate)
                return _committing is null ? TimeSpan.Zero : _time.GetElapsedTime(_timeoutBegan);
        }
    }

    /// <summary>Restarts the timeout of the current write, because its delay isn't caused by a hung disk.</summary>
    public void RestartTimeout()
    {
        lock (_gate)
        {
            if (_committing is not null && _time.GetElapsedTime(_committing.StartedAt) < _maxToleratedStall)
                _timeoutBegan = _time.GetTimestamp();
        }
    }

    /// <summary>Adds changes to the current batch. The task completes when they are durable.</summary>
    /// <param name="add">Runs immediately, under the lock that orders all writers. Must not block or throw.</param>
    /// <param name="ended">
    /// Gets the task's error, or null, without a switch to another thread. Must not block or throw.
    /// </param>
    public Task Submit<TState>(
        TState state,
        Action<WriteBatch, TState> add,
        int events,
        long bytes,
        Action<Exception?>? ended = null
    )
    {
        lock (_gate)
        {
            if (Refusal() is { } refusal)
            {
                ended?.Invoke(refusal);
                return Task.FromException(refusal);
            }

            add(_filling.Writes, state);
            _filling.Ended += ended;
            _filling.Requests++;
            _filling.Events += events;
            _filling.Bytes += bytes;
            Monitor.Pulse(_gate);
            return _filling.Done.Task;
        }
    }

    /// <summary>
    /// Completes when everything submitted before is durable, and fails if those writes fail. Writes nothing itself.
    /// </summary>
    public Task WhenDurable()
    {
        lock (_gate)
        {
            if (Refusal() is { } refusal)
                return Task.FromException(refusal);
            if (_filling.Requests > 0)
                return _filling.Done.Task;
            return _committing?.Done.Task ?? Task.CompletedTask;
        }
    }

    /// <summary>
    /// Writes everything that was submitted, then ends the writer thread. Returns false if a write is still running
    /// after the timeout.
    /// </summary>
    public bool Close(TimeSpan timeout)
    {
        lock (_gate)
        {
            _closing = true;
            Monitor.Pulse(_gate);
        }
        return _thread.Join(timeout);
    }

    public void Dispose()
    {
        _watch.Dispose();
        lock (_gate)
        {
            _filling.Writes.Dispose();
            _committing?.Writes.Dispose();
            _spare?.Writes.Dispose();
        }
    }

    private Exception? Refusal()
    {
        if (_failure is not null)
            return new EngineFailedException(_failure.Message, _failure);
        return _closing ? new ObjectDisposedException("journal") : null;
    }

    private void Run()
    {
        while (TakeBatch() is { } batch)
        {
            try
            {
                _commit(batch.Writes);
            }
            catch (Exception e)
            {
                Fail(
                    new EngineFailedException(
                        "a write to the journal failed, and it is unknown which of its events are on disk: "
                            + $"{e.Message}",
                        e
                    )
                );
                return;
            }
            if (!Finish(batch))
                return;
        }
    }

    private Batch? TakeBatch()
    {
        lock (_gate)
        {
            while (_filling.Requests == 0 && !_closing && _failure is null)
                Monitor.Wait(_gate);
            if (_filling.Requests == 0 || _failure is not null)
                return null;
            _committing = _filling;
            _committing.StartedAt = _time.GetTimestamp();
            _timeoutBegan = _committing.StartedAt;
            _filling = _spare ?? new Batch();
            _spare = null;
            return _committing;
        }
    }

    private bool Finish(Batch batch)
    {
        TaskCompletionSource done;
        Action<Exception?>? ended;
        lock (_gate)
        {
            // The write timed out earlier, and its callers were told that its outcome is unknown. It stays a failure.
            if (_failure is not null)
                return false;
            _committing = null;
            _counters = _counters.Add(batch.Requests, batch.Events, batch.Bytes);
            done = batch.Done;
            ended = batch.Ended;
            _spare = batch.Reset(KeptBatchBytes);
        }
        done.SetResult();
        ended?.Invoke(null);
        return true;
    }

    private void FailIfStuck()
    {
        var elapsed = Stall;
        if (elapsed >= _writeTimeout)
            Fail(
                new EngineFailedException(
                    $"a write to the journal has taken {elapsed.TotalSeconds:0.#} s (limit "
                        + $"{_writeTimeout.TotalSeconds:0.#} s), and its outcome is unknown: the disk may hang",
                    null
                )
            );
    }

    private void Fail(EngineFailedException failure)
    {
        Batch? committing;
        Batch filling;
        lock (_gate)
        {
            if (_failure is not null)
                return;
            _failure = failure;
            committing = _committing;
            filling = _filling;
            Monitor.Pulse(_gate);
        }
        committing?.Done.SetException(failure);
        if (filling.Requests > 0)
            filling.Done.SetException(failure);
        committing?.Ended?.Invoke(failure);
        filling.Ended?.Invoke(failure);
        _failed(failure);
    }

    private sealed class Batch
    {
        public WriteBatch Writes { get; private set; } = new();

        public TaskCompletionSource Done { get; private set; } = NewDone();

        public Action<Exception?>? Ended { get; set; }

        public int Requests { get; set; }

        public int Events { get; set; }

        public long Bytes { get; set; }

        public long StartedAt { get; set; }

        public Batch Reset(long keptBytes)
        {
            if (Bytes > keptBytes)
            {
                Writes.Dispose();
                Writes = new WriteBatch();
            }
            Writes.Clear();
            Done = NewDone();
            Ended = null;
            Requests = 0;
            Events = 0;
            Bytes = 0;
            StartedAt = 0;
            return this;
        }

        private static TaskCompletionSource NewDone() => new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
