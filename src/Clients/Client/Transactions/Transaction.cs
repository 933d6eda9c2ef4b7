using System.Runtime.CompilerServices;
using System.Runtime.ExceptionServices;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <inheritdoc cref="ITransaction"/>
/// <remarks>
/// Each call counts as running from its start to its end, and uses the buffer only under the lock. Calls of a
/// pessimistic transaction also run one at a time, because they wait for a store before they change the buffer. So do
/// the calls that follow a range deletion. Reads of the snapshot run in parallel.
/// </remarks>
internal sealed class Transaction : ITransaction
{
    /// <summary>Enough for about 100,000 single keys.</summary>
    private const long MaxReadSetBytes = 32 << 20;

    private readonly TxnContext _cluster;
    private readonly Snapshot _start;
    private readonly TransactionSnapshot _snapshot;
    private readonly bool _isReadOnly;
    private readonly bool _isSerializable;

    /// <summary>Null in an optimistic transaction.</summary>
    private readonly PessimisticLocks? _locks;

    /// <summary>Guards the fields below.</summary>
    private readonly Lock _gate = new();
    private readonly WriteBuffer _writes;

    /// <summary>Null unless the transaction is pessimistic or serializable.</summary>
    private readonly ReadSet? _reads;

    /// <summary>The shard of each counter to which this transaction adds; null until it adds to one.</summary>
    private int? _counterShard;
    private int _runningCalls;
    private volatile bool _hasEnded;
    private volatile bool _deletesRanges;

    /// <summary>Completes when the commit has succeeded or failed; null until it begins.</summary>
    private TaskCompletionSource? _commit;

    /// <summary>The error that has ended the transaction.</summary>
    private Exception? _failure;

    /// <param name="startTimestamp">
    /// The snapshot's timestamp. 0: the first read or the commit determines it; not allowed for pessimistic
    /// transactions.
    /// </param>
    internal Transaction(TxnContext cluster, ulong startTimestamp, TransactionOptions? options)
    {
        _cluster = cluster;
        _start = new Snapshot(cluster, startTimestamp);
        _snapshot = new TransactionSnapshot(cluster, _start);
        _isReadOnly = options?.StartTimestamp is not null;
        _isSerializable = cluster.IsSerializable(options);
        _writes = new WriteBuffer(cluster.Options);
        if (options is { Pessimistic: true })
            _locks = new PessimisticLocks(cluster, startTimestamp, NoteWaitFor);
        if (_locks is not null || _isSerializable)
            _reads = new ReadSet(Math.Min(MaxReadSetBytes, cluster.Options.MaxTransactionBytes));
        if (startTimestamp != 0)
            cluster.SafePoints.Hold(startTimestamp);
    }

    public ulong StartTimestamp => _start.Timestamp;

    public ulong? CommitTimestamp { get; private set; }

    public byte[]? PrimaryKey => _writes.Primary is { } primary ? _cluster.Keys.ToUserKey(primary).ToArray() : null;

    public ITikvSerializer Serializer => _cluster.Options.Serializer;

    public bool IsOpen => !_hasEnded;

    /// <summary>
    /// True if the transaction is committed, or if its outcome is unknown. It must not be run again then.
    /// </summary>
    internal bool MayBeCommitted => IsCommitting || _failure is UndeterminedException || CommitTimestamp is not null;

    /// <summary>The timestamp of the snapshot, which a lock may have moved past the start timestamp.</summary>
    internal ulong ReadTimestamp => _snapshot.Current.Timestamp;

    /// <summary>The turn that the transaction holds in <see cref="TxnContext.Conflicts"/>; null if none.</summary>
    internal KeyedMutex<ByteString>.Turn? RetryTurn { get; set; }

    private bool IsCommitting => _commit is { Task.IsCompleted: false };

    public async Task<byte[]?> GetAsync(TikvBytes key, CancellationToken cancellationToken = default)
    {
        using var running = StartCall();
        var requestKey = _cluster.RequestKey(key);
        using (await TakeTurnAsync(cancellationToken).ConfigureAwait(false))
        {
            if (TryReadOwn(requestKey, out var own))
                return own;
            await BeginReadAsync(cancellationToken).ConfigureAwait(false);
        }

        var value = await _snapshot.Current.GetAsync(key, cancellationToken).ConfigureAwait(false);
        ThrowIfEnded();
        return value;
    }

    public async Task<IReadOnlyList<byte[]?>> BatchGetAsync(
        IReadOnlyList<TikvBytes> keys,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(keys);
        using var running = StartCall();
        var values = new byte[]?[keys.Count];
        var others = new List<int>();
        using (await TakeTurnAsync(cancellationToken).ConfigureAwait(false))
        {
            for (var i = 0; i < keys.Count; i++)
            {
                if (!TryReadOwn(_cluster.RequestKey(keys[i]), out values[i]))
                    others.Add(i);
            }

            if (others.Count > 0)
                await BeginReadAsync(cancellationToken).ConfigureAwait(false);
        }

        if (others.Count > 0)
        {
            var read = await _snapshot
                .Current.BatchGetAsync([.. others.Select(i => keys[i])], cancellationToken)
                .ConfigureAwait(false);
            for (var i = 0; i < others.Count; i++)
                values[others[i]] = read[i];
        }

        ThrowIfEnded();
        return values;
    }

    public IAsyncEnumerable<Pair> ScanAsync(
        TikvBytes start,
        TikvBytes end,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        ThrowIfEnded();
        options ??= new ScanOptions();
        options.Check(start.Span, end.Span);
        return EnumerateAsync(start, end, options, cancellationToken);
    }

    public Task PutAsync(TikvBytes key, TikvBytes value, CancellationToken cancellationToken = default) =>
        WriteAsync(key, value, static (writes, requestKey, bytes) => writes.Put(requestKey, bytes), cancellationToken);

    public Task DeleteAsync(TikvBytes key, CancellationToken cancellationToken = default) =>
        WriteAsync(key, default, static (writes, requestKey, _) => writes.Delete(requestKey), cancellationToken);

    public async Task<int> DeleteRangeAsync(
        TikvBytes start,
        TikvBytes end,
        CancellationToken cancellationToken = default
    )
    {
        using var running = StartCall();
        ThrowIfReadOnly();
        // A pessimistic lock loads its value and keeps it, so the values must fit too.
        var options = new ScanOptions { KeysOnly = _locks is null };
        options.Check(start.Span, end.Span);
        _deletesRanges = true;
        using var turn = await TakeTurnAsync(cancellationToken).ConfigureAwait(false);
        var requestKeys = new List<ByteString>();
        long bytes = 0;
        var pairs = MergeAsync(start, end, options, hasTurn: true, cancellationToken);
        await foreach (var pair in pairs.ConfigureAwait(false))
        {
            ThrowIfEnded();
            requestKeys.Add(_cluster.Keys.ToRequestKey(pair.Key));
            bytes += requestKeys[^1].Length + pair.Value.Length;
            // The range may be far larger than the memory.
            _writes.CheckLimits(requestKeys.Count, bytes);
        }

        if (_locks is not null)
            await LockAtStoresAsync(requestKeys, mustBeUnchanged: _ => true, wait: null, cancellationToken)
                .ConfigureAwait(false);
        using (EnterIfOpen())
            _writes.DeleteAll(requestKeys);
        return requestKeys.Count;
    }

    public Task InsertAsync(TikvBytes key, TikvBytes value, CancellationToken cancellationToken = default)
    {
        return WriteAsync(key, value, Insert, cancellationToken);

        void Insert(WriteBuffer writes, ByteString requestKey, ByteString bytes)
        {
            if (!writes.TryInsert(requestKey, bytes))
                throw KeyErrorConverter.Exists(requestKey, _cluster.Keys);
        }
    }

    public async Task AddToCounterAsync(
        TikvBytes counter,
        long amount = 1,
        CancellationToken cancellationToken = default
    )
    {
        using var running = StartCall();
        using (EnterIfOpen())
            _counterShard ??= (int)(_cluster.NextRandom() * CounterEncoding.Shards);
        var key = CounterEncoding.KeyOfShard(counter, _counterShard.Value);
        var values = await LockAsync([key], wait: null, isCounterShard: true, cancellationToken).ConfigureAwait(false);
        var value = values[0];
        var requestKey = _cluster.RequestKey(key);
        using (EnterIfOpen())
        {
            // A concurrent call may have added to the shard meanwhile.
            if (_writes.Find(requestKey) is { IsWritten: true } own)
                value = own.KnownValue?.ToByteArray();
            var sum = checked(CounterEncoding.Parse(key, value) + amount);
            _writes.Put(requestKey, ByteString.CopyFromUtf8(CounterEncoding.Format(sum)));
        }
    }

    public async Task<byte[]?> LockAsync(
        TikvBytes key,
        TimeSpan? wait = null,
        CancellationToken cancellationToken = default
    ) => (await LockAsync([key], wait, cancellationToken).ConfigureAwait(false))[0];

    public Task<IReadOnlyList<byte[]?>> LockAsync(
        IReadOnlyList<TikvBytes> keys,
        TimeSpan? wait = null,
        CancellationToken cancellationToken = default
    ) => LockAsync(keys, wait, isCounterShard: false, cancellationToken);

    public async Task<IReadOnlyList<Pair>> LockAvailableAsync(
        KeyRange range,
        int limit = 1,
        CancellationToken cancellationToken = default
    )
    {
        using var running = StartCall();
        ThrowIfReadOnly();
        new ScanOptions().Check(range.Start.Span, range.End.Span);
        if (limit < 1)
            throw new InvalidRequestException($"limit {limit}: lock at least 1 key");
        if (_locks is null)
            throw new InvalidRequestException(
                "only a pessimistic transaction can skip locked keys: set TransactionOptions.Pessimistic"
            );
        if (_cluster.IsTikv)
            throw new InvalidRequestException("TiKV cannot skip locked keys: use LockAsync without a wait");
        using var turn = await TakeTurnAsync(cancellationToken).ConfigureAwait(false);
        // This does not count as a read of the snapshot: it returns only keys that it has locked.
        await _snapshot.RefreshIfUnreadAsync(cancellationToken).ConfigureAwait(false);
        var locked = new List<Pair>();
        ReadRange? rest = new(
            _cluster.Keys.ToRequestStart(range.Start.Span),
            _cluster.Keys.ToRequestEnd(range.End.Span)
        );
        while (rest is not null && locked.Count < limit)
        {
            var page = await LockPageAsync(rest.Value, limit - locked.Count, cancellationToken).ConfigureAwait(false);
            foreach (var pair in page.Pairs)
                locked.Add(new Pair(_cluster.Keys.ToUserKey(pair.Key).ToArray(), pair.Value.ToByteArray()));
            rest = page.Rest;
        }

        ThrowIfEnded();
        return locked;
    }

    public Savepoint SetSavepoint()
    {
        using (EnterIfOpen())
            return _runningCalls == 0 ? _writes.SetSavepoint() : throw CallsAreRunning("a savepoint cannot be set");
    }

    public void RollBackTo(Savepoint savepoint)
    {
        using (EnterIfOpen())
        {
            if (_runningCalls > 0)
                throw CallsAreRunning("a transaction cannot return to a savepoint");
            _writes.RollBackTo(savepoint);
        }
    }

    public Task CommitAsync(CancellationToken cancellationToken = default) =>
        CommitBeforeAsync(ulong.MaxValue, cancellationToken);

    public Task CommitBeforeAsync(ulong deadline, CancellationToken cancellationToken = default) =>
        _cluster.Telemetry.ObserveAsync("txn.commit", async () =>
        {
            using var running = StartCommit();
            try
            {
                if (_writes.Primary is not { } primary)
                    return;
                var isNew = StartTimestamp == 0;
                var call = _cluster.Start("starting a commit", RetrySafety.Read, cancellationToken);
                var startTs = await _start.EnsureTimestampAsync(call).ConfigureAwait(false);
                var committer = new TwoPhaseCommitter(
                    _cluster,
                    startTs,
                    isNew ? startTs + 1 : 0,
                    [.. _writes.Keys],
                    primary,
                    deadline,
                    PlanReadCheck(),
                    NoteWaitFor
                );
                CommitTimestamp = await committer.RunAsync(cancellationToken).ConfigureAwait(false);
            }
            catch (Exception e)
            {
                _failure = e;
                throw;
            }
            finally
            {
                _locks?.Forget();
                _commit!.SetResult();
            }
        });

    public void RollBack()
    {
        Abort(failure: null);
        if (IsCommitting)
            throw new InvalidOperationException(
                "the transaction cannot be rolled back, because its commit is running: await the commit"
            );
    }

    public void Dispose() => Abort(failure: null);

    public ValueTask DisposeAsync()
    {
        Dispose();
        return default;
    }

    /// <summary>Rolls the transaction back when a token is cancelled, unless it is committing by then.</summary>
    internal CancellationTokenRegistration AbortOn(CancellationToken cancellationToken) =>
        cancellationToken.UnsafeRegister(
            static (self, token) => ((Transaction)self!).Abort(new OperationCanceledException(token)),
            this
        );

    /// <summary>
    /// Lets other transactions of this client go first if they wait for one of this transaction's keys.
    /// </summary>
    /// <exception cref="WriteConflictException">
    /// Transactions that have already lost a conflict wait to write one of the keys.
    /// </exception>
    internal void YieldToWaitingTransactions()
    {
        lock (_gate)
        {
            // A pessimistic transaction has already locked its keys, so it does not have to give way.
            if (
                _hasEnded
                || _locks is not null
                || _cluster.Conflicts.Find(_writes.Keys.Select(own => own.RequestKey)) is not { } contested
            )
                return;
            var key = _cluster.Keys.ToUserKey(contested).ToArray();
            throw new WriteConflictException(
                $"other transactions are already waiting to write key {KeyText.Brief(key)}: run this transaction again",
                key,
                0
            );
        }
    }

    /// <summary>
    /// Commits the transaction, unless the application has ended it. If an error has ended it, throws that error again:
    /// an application that has caught or missed it must not believe that the transaction is committed.
    /// </summary>
    internal async Task CompleteAsync(CancellationToken cancellationToken)
    {
        if (IsOpen)
            await CommitAsync(cancellationToken).ConfigureAwait(false);
        else if (_commit is not null)
            await _commit.Task.ConfigureAwait(false);
        if (_failure is not null)
            ExceptionDispatchInfo.Throw(_failure);
    }

    private void NoteWaitFor(ByteString requestKey) => RetryTurn?.NoteWaitFor(requestKey);

    /// <returns>Null if the commit need not check the reads.</returns>
    private ReadSetValidator? PlanReadCheck()
    {
        if (!_isSerializable)
            return null;
        lock (_gate)
            return ReadSetValidator.Of(_cluster, StartTimestamp, _reads!, _writes);
    }

    /// <returns>False if the caller must read the key from the snapshot.</returns>
    private bool TryReadOwn(ByteString requestKey, out byte[]? value)
    {
        using (EnterIfOpen())
        {
            var own = _writes.Find(requestKey);
            value = own?.KnownValue?.ToByteArray();
            if (own is { IsKnown: true })
                return true;
            _reads?.Add(requestKey);
            return false;
        }
    }

    /// <summary>
    /// Prepares the snapshot for a read, or aborts the transaction. The caller must be first in the call queue.
    /// </summary>
    private async ValueTask BeginReadAsync(CancellationToken cancellationToken)
    {
        try
        {
            await _snapshot.BeginReadAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (WriteConflictException e)
        {
            Abort(e);
            throw;
        }
    }

    /// <summary>Runs a scan. It counts as a running call only while the application waits for a pair.</summary>
    private async IAsyncEnumerable<Pair> EnumerateAsync(
        TikvBytes start,
        TikvBytes end,
        ScanOptions options,
        [EnumeratorCancellation] CancellationToken cancellationToken
    )
    {
        var pairs = MergeAsync(start, end, options, hasTurn: false, cancellationToken)
            .GetAsyncEnumerator(CancellationToken.None);
        await using var disposal = pairs.ConfigureAwait(false);
        for (var left = options.Limit ?? long.MaxValue; ; left--)
        {
            using (StartCall())
            {
                var hasPair = left > 0 && await pairs.MoveNextAsync().ConfigureAwait(false);
                ThrowIfEnded();
                if (!hasPair)
                    yield break;
            }

            yield return pairs.Current;
        }
    }

    /// <summary>Returns the pairs of the snapshot and the transaction's own ones, without a limit.</summary>
    private async IAsyncEnumerable<Pair> MergeAsync(
        TikvBytes start,
        TikvBytes end,
        ScanOptions options,
        bool hasTurn,
        [EnumeratorCancellation] CancellationToken cancellationToken
    )
    {
        var range = new ReadRange(_cluster.Keys.ToRequestStart(start.Span), _cluster.Keys.ToRequestEnd(end.Span));
        List<BufferedValue> own;
        ScanProgress? progress;
        using (hasTurn ? null : await TakeTurnAsync(cancellationToken).ConfigureAwait(false))
        {
            await BeginReadAsync(cancellationToken).ConfigureAwait(false);
            using (EnterIfOpen())
            {
                own = _writes.Range(range.Start, range.End);
                progress = _reads?.BeginScan(range, options.Reverse);
            }
        }

        if (options.Reverse)
            own.Reverse();
        // Read more pairs than the limit, because each of the transaction's own keys can replace a pair of the
        // snapshot.
        var expected = (int)Math.Min((options.Limit ?? int.MaxValue) + (long)own.Count, int.MaxValue);
        var unlimited = options with { Limit = null };
        var snapshot = _snapshot.Current.PagesAsync(start, end, unlimited, expected, cancellationToken);
        try
        {
            await foreach (
                var pair in WriteBufferOverlay.OverlayAsync(snapshot, own, options, _cluster.Keys).ConfigureAwait(false)
            )
            {
                progress?.Reach(_cluster.Keys.ToRequestKey(pair.Key));
                yield return pair;
            }

            progress?.IsComplete = true;
        }
        finally
        {
            if (progress is not null)
            {
                lock (_gate)
                    _reads!.EndScan(progress);
            }
        }
    }

    private async Task WriteAsync(
        TikvBytes key,
        TikvBytes value,
        Action<WriteBuffer, ByteString, ByteString> write,
        CancellationToken cancellationToken
    )
    {
        using var running = StartCall();
        ThrowIfReadOnly();
        if (RequestLimits.CheckEntry(key.Span, value.Length) is { } error)
            throw new InvalidRequestException(error);
        var requestKey = _cluster.Keys.ToRequestKey(key.Span);
        var bytes = ByteString.CopyFrom(value.Span);
        using var turn = await TakeTurnAsync(cancellationToken).ConfigureAwait(false);
        if (_locks is not null)
            await LockAtStoresAsync([requestKey], mustBeUnchanged: _ => true, wait: null, cancellationToken)
                .ConfigureAwait(false);
        using (EnterIfOpen())
            write(_writes, requestKey, bytes);
    }

    private async Task<IReadOnlyList<byte[]?>> LockAsync(
        IReadOnlyList<TikvBytes> keys,
        TimeSpan? wait,
        bool isCounterShard,
        CancellationToken cancellationToken
    )
    {
        ArgumentNullException.ThrowIfNull(keys);
        ArgumentOutOfRangeException.ThrowIfLessThan(wait ?? TimeSpan.Zero, TimeSpan.Zero, nameof(wait));
        using var running = StartCall();
        ThrowIfReadOnly();
        var requestKeys = keys.Select(_cluster.RequestKey).ToList();
        if (_locks is null)
        {
            var values = await BatchGetAsync(keys, cancellationToken).ConfigureAwait(false);
            using (EnterIfOpen())
            {
                foreach (var requestKey in _writes.FindUnlocked(requestKeys))
                    _writes.Lock(requestKey, taken: null);
            }

            return values;
        }

        using var turn = await TakeTurnAsync(cancellationToken, wait ?? TimeSpan.Zero).ConfigureAwait(false);
        await LockAtStoresAsync(requestKeys, mustBeUnchanged: _reads!.Contains, wait, cancellationToken)
            .ConfigureAwait(false);
        using (EnterIfOpen())
        {
            var locked = requestKeys.ConvertAll(requestKey => _writes.Find(requestKey)!);
            // The random shard of a counter guards no other keys, so it must not make later reads conflict.
            if (!isCounterShard || !_snapshot.HasReads)
                locked.ForEach(own => _snapshot.NoteLock(own.RequestKey, own.Taken!));
            return locked.ConvertAll(own => own.KnownValue?.ToByteArray());
        }
    }

    /// <summary>
    /// Takes the pessimistic locks that the transaction lacks. The caller must be first in the call queue.
    /// </summary>
    private async Task LockAtStoresAsync(
        List<ByteString> requestKeys,
        Func<ByteString, bool> mustBeUnchanged,
        TimeSpan? wait,
        CancellationToken cancellationToken
    )
    {
        List<KeyToLock> wanted;
        using (EnterIfOpen())
            wanted = _writes.FindUnlocked(requestKeys).ConvertAll(key => new KeyToLock(key, mustBeUnchanged(key)));
        if (wanted.Count == 0)
            return;
        var primary = _writes.Primary ?? wanted[0].Key;
        var taken = await TakeLocksAsync(
                () => _locks!.TakeAsync(wanted, primary, ReadTimestamp, wait, cancellationToken),
                wanted.Count,
                cancellationToken
            )
            .ConfigureAwait(false);
        using (EnterIfOpen())
        {
            for (var i = 0; i < taken.Length; i++)
                _writes.Lock(wanted[i].Key, taken[i]);
        }
    }

    /// <summary>Locks available keys at the start of a range. The caller must be first in the call queue.</summary>
    private async Task<LockedPage> LockPageAsync(ReadRange range, int limit, CancellationToken cancellationToken)
    {
        var search = new LockAvailableCall(_cluster, StartTimestamp, ReadTimestamp, _writes.Primary, range, limit);
        var page = await TakeLocksAsync(
                () => _locks!.TakeAvailableAsync(search, CheckLimits, cancellationToken),
                limit,
                cancellationToken
            )
            .ConfigureAwait(false);
        using (EnterIfOpen())
        {
            // A store that has lost one of this transaction's locks offers the key again.
            var added = page.Pairs.Where(pair => _writes.Find(pair.Key) is null).ToList();
            foreach (var pair in added)
                _writes.Lock(pair.Key, new AcquiredLock(pair.Value, ReadTimestamp));
            return page with { Pairs = added };
        }

        void CheckLimits(List<ByteString> requestKeys)
        {
            using (EnterIfOpen())
                _writes.FindUnlocked(requestKeys);
        }
    }

    private async Task<T> TakeLocksAsync<T>(Func<Task<T>> take, int keys, CancellationToken cancellationToken)
    {
        try
        {
            return await _cluster.Telemetry.ObserveAsync("txn.lock", take, keys).ConfigureAwait(false);
        }
        catch (TxnRetryableException e)
        {
            // A commit would now write only part of the transaction. The rollback also lets other transactions have the
            // locks.
            Abort(e);
            throw;
        }
        catch (OperationCanceledException)
        {
            cancellationToken.ThrowIfCancellationRequested();
            ThrowIfEnded();
            throw new ObjectDisposedException(null, "locking failed: the client is closed");
        }
    }

    /// <summary>Waits until earlier calls have taken their pessimistic locks, and deleted their ranges.</summary>
    /// <param name="wait">How much longer than the call timeout that may take.</param>
    private async ValueTask<IDisposable?> TakeTurnAsync(CancellationToken cancellationToken, TimeSpan wait = default)
    {
        if (_locks is null && !_deletesRanges)
            return null;
        var timeout = wait + _cluster.Options.CallTimeout;
        return await _cluster.CallTurns.EnterAsync(this, timeout, cancellationToken).ConfigureAwait(false)
            ?? throw new DeadlineExceededException(
                $"the call has waited {timeout.TotalSeconds:0.###} s for earlier calls of its transaction, which "
                    + "lock keys and delete ranges one after the other: lock many keys with a single LockAsync"
            );
    }

    private RunningCall StartCall()
    {
        using (EnterIfOpen())
            _runningCalls++;
        return new RunningCall(this);
    }

    /// <summary>Ends the transaction for all other calls, so the commit has the buffer to itself.</summary>
    private RunningCall StartCommit()
    {
        InvalidOperationException refusal;
        using (EnterIfOpen())
        {
            if (_runningCalls == 0)
            {
                _runningCalls++;
                _commit = new TaskCompletionSource();
                _hasEnded = true;
                return new RunningCall(this);
            }

            refusal = CallsAreRunning("the transaction is rolled back, because it cannot be committed");
        }

        Abort(refusal);
        throw refusal;
    }

    private void EndCall()
    {
        lock (_gate)
        {
            _runningCalls--;
            FreeIfDone();
        }
    }

    /// <summary>Rolls the transaction back, unless it has ended or is committing.</summary>
    private void Abort(Exception? failure)
    {
        lock (_gate)
        {
            if (_hasEnded)
                return;
            _failure = failure;
            _hasEnded = true;
            FreeIfDone();
        }

        if (_locks is not null && _writes.Primary is { } primary)
            _cluster.Locks.NoteOwnRollback(StartTimestamp, primary);
        _locks?.ReleaseAll();
    }

    /// <summary>
    /// Frees the memory and the snapshot after the last call. Only the outcome of an ended transaction is still needed.
    /// </summary>
    private void FreeIfDone()
    {
        if (!_hasEnded || _runningCalls > 0)
            return;
        _writes.Clear();
        _reads?.Clear();
        _snapshot.Current.Dispose();
        _cluster.SafePoints.Release(StartTimestamp);
    }

    /// <summary>Takes the lock, or throws if the transaction has ended.</summary>
    private Lock.Scope EnterIfOpen()
    {
        var scope = _gate.EnterScope();
        if (IsOpen)
            return scope;
        scope.Dispose();
        throw Ended();
    }

    private void ThrowIfEnded()
    {
        if (_hasEnded)
            throw Ended();
    }

    /// <summary>
    /// Returns the error for calls on a finished transaction. Concurrent calls share a conflict, so each of them leads
    /// to a retry.
    /// </summary>
    private Exception Ended() =>
        _failure is TxnRetryableException or OperationCanceledException && _commit is null
            ? _failure
            : new InvalidOperationException(
                $"transaction {StartTimestamp} has ended, so this call has no effect: "
                    + "await all calls and scans of a transaction before you commit it, roll it back or dispose of it",
                _failure
            );

    private static InvalidOperationException CallsAreRunning(string refusal) =>
        new($"{refusal} while calls of the transaction are still running: await them first");

    private void ThrowIfReadOnly()
    {
        if (_isReadOnly)
            throw new InvalidRequestException(
                "a transaction with a given start timestamp can only read, because another one may have the same "
                    + "timestamp: begin one without it, and compare the values that must not have changed"
            );
    }

    private readonly struct RunningCall(Transaction transaction) : IDisposable
    {
        public void Dispose() => transaction.EndCall();
    }
}
