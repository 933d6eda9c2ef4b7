using System.Runtime.CompilerServices;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <inheritdoc cref="ITransaction"/>
/// <remarks>
/// <see cref="TransactionSnapshot"/> decides what reads see, and which locks conflict. Each call counts as running from
/// its start to its end, and uses the buffer and the read set only under the lock of <see cref="TransactionLifetime"/>.
/// A call that waits for a store before it changes the buffer makes later calls wait for their turn. Reads of the
/// snapshot run in parallel.
/// </remarks>
internal sealed class Transaction : ITransaction
{
    private readonly TxnContext _context;
    private readonly TransactionLifetime _lifetime;
    private readonly TransactionSnapshot _snapshot;
    private readonly WriteBuffer _writes;
    private readonly bool _isReadOnly;
    private readonly bool _isPessimistic;
    private readonly bool _isSerializable;

    /// <summary>Null until the transaction locks a key at its store.</summary>
    private PessimisticLocks? _locks;

    /// <summary>The shard of each counter to which this transaction adds; null until it adds to one.</summary>
    private Dictionary<ByteString, int>? _counterShards;
    private ITransactionLayer? _layer;
    private volatile bool _takesTurns;
    private bool _hasChanges;
    private bool _requiresCurrentReads;

    /// <inheritdoc cref="TransactionSnapshot(TxnContext, ulong)"/>
    internal Transaction(TxnContext context, ulong startTimestamp, TransactionOptions? options)
    {
        _context = context;
        _isReadOnly = options?.StartTimestamp is not null;
        _isPessimistic = options is { Pessimistic: true };
        _isSerializable = context.IsSerializable(options);
        _takesTurns = _isPessimistic;
        _lifetime = new TransactionLifetime(this);
        _snapshot = new TransactionSnapshot(context, startTimestamp);
        _writes = new WriteBuffer(context.Options);
    }

    public ulong StartTimestamp => _snapshot.Start.Timestamp;

    public ulong ReadTimestamp => _snapshot.Current.Timestamp;

    public ulong? CommitTimestamp { get; private set; }

    public byte[]? PrimaryKey => _writes.Primary is { } primary ? _context.Keys.ToUserKey(primary).ToArray() : null;

    public ITikvSerializer Serializer => _context.Options.Serializer;

    public bool IsOpen => _lifetime.IsOpen;

    /// <summary>
    /// True if the transaction is committed, or if its outcome is unknown. It must not be run again then.
    /// </summary>
    internal bool MayBeCommitted =>
        _lifetime.IsCommitting || _lifetime.Failure is UndeterminedException || CommitTimestamp is not null;

    /// <summary>The conflict that has ended the transaction; null if none.</summary>
    internal LostConflict? Conflict { get; private set; }

    /// <summary>
    /// False if a retry must not lock keys ahead of its body: the body limits its waits, or acquires a distributed
    /// lock.
    /// </summary>
    internal bool MayReserve { get; private set; } = true;

    /// <summary>The turn that the transaction holds in <see cref="TxnContext.Conflicts"/>; null if none.</summary>
    internal KeyedMutex<ByteString>.Ticket? RetryTicket { get; set; }

    /// <summary>The guard for which a retry has queued; null once the application has locked it itself.</summary>
    internal ByteString? UnclaimedQueueKey { get; set; }

    internal bool HasRunningCalls => _lifetime.HasRunningCalls;

    internal bool IsPessimistic => _isPessimistic;

    internal TxnContext Context => _context;

    public async Task<byte[]?> GetAsync(TikvBytes key, CancellationToken cancellationToken = default)
    {
        using var running = _lifetime.StartCall();
        var requestKey = _context.RequestKey(key);
        using (await TakeTurnAsync(cancellationToken).ConfigureAwait(false))
        {
            if (TryReadOwn(requestKey, out var own))
                return own;
            await BeginReadAsync(scanned: null, cancellationToken).ConfigureAwait(false);
        }

        var value = await _snapshot.Current.GetAsync(key, cancellationToken).ConfigureAwait(false);
        _lifetime.ThrowIfEnded();
        return value;
    }

    public async Task<IReadOnlyList<byte[]?>> BatchGetAsync(
        IReadOnlyList<TikvBytes> keys,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(keys);
        using var running = _lifetime.StartCall();
        var values = new byte[]?[keys.Count];
        var others = new List<int>();
        using (await TakeTurnAsync(cancellationToken).ConfigureAwait(false))
        {
            for (var i = 0; i < keys.Count; i++)
            {
                if (!TryReadOwn(_context.RequestKey(keys[i]), out values[i]))
                    others.Add(i);
            }

            if (others.Count > 0)
                await BeginReadAsync(scanned: null, cancellationToken).ConfigureAwait(false);
        }

        if (others.Count > 0)
        {
            var read = await _snapshot
                .Current.BatchGetAsync([.. others.Select(i => keys[i])], cancellationToken)
                .ConfigureAwait(false);
            for (var i = 0; i < others.Count; i++)
                values[others[i]] = read[i];
        }

        _lifetime.ThrowIfEnded();
        return values;
    }

    public IAsyncEnumerable<Pair> ScanAsync(
        TikvBytes start,
        TikvBytes end,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        _lifetime.ThrowIfEnded();
        options ??= new ScanOptions();
        options.Check(start.Span, end.Span);
        return EnumerateAsync(start, end, options, cancellationToken);
    }

    public async Task<long> CountAsync(KeyRange range, int? limit = null, CancellationToken cancellationToken = default)
    {
        using var running = _lifetime.StartCall();
        new ScanOptions { Limit = limit }.Check(range.Start.Span, range.End.Span);
        var (own, progress) = await BeginScanAsync(range, isReverse: false, hasTurn: false, cancellationToken)
            .ConfigureAwait(false);
        try
        {
            var count = new RangeCount(_context, _snapshot.Current, cancellationToken);
            var counted = await count.RunAsync(range, limit, own).ConfigureAwait(false);
            using (_lifetime.EnterIfOpen())
                progress.Complete(counted);
            return counted.Rows;
        }
        finally
        {
            using (_lifetime.Enter())
                _snapshot.Reads.EndScan(progress);
        }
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
        using var running = _lifetime.StartCall();
        BeginChange();
        // A pessimistic lock loads its value and keeps it, so the values must fit too.
        var options = new ScanOptions { KeysOnly = !_isPessimistic };
        options.Check(start.Span, end.Span);
        _takesTurns = true;
        using var turn = await TakeTurnAsync(cancellationToken).ConfigureAwait(false);
        var requestKeys = new List<ByteString>();
        long bytes = 0;
        var pairs = MergeAsync(start, end, options, hasTurn: true, cancellationToken);
        await foreach (var pair in pairs.ConfigureAwait(false))
        {
            _lifetime.ThrowIfEnded();
            requestKeys.Add(_context.Keys.ToRequestKey(pair.Key));
            bytes += requestKeys[^1].Length + pair.Value.Length;
            // The range may be far larger than the memory.
            _writes.CheckLimits(requestKeys.Count, bytes);
        }

        if (_isPessimistic)
            await LockAtStoresAsync(requestKeys, LockPurpose.Write, wait: null, cancellationToken)
                .ConfigureAwait(false);
        using (_lifetime.EnterIfOpen())
            _writes.DeleteAll(requestKeys);
        return requestKeys.Count;
    }

    public Task InsertAsync(TikvBytes key, TikvBytes value, CancellationToken cancellationToken = default)
    {
        return WriteAsync(key, value, Insert, cancellationToken);

        void Insert(WriteBuffer writes, ByteString requestKey, ByteString bytes)
        {
            if (!writes.TryInsert(requestKey, bytes))
                throw KeyErrorConverter.Exists(requestKey, _context.Keys);
        }
    }

    public async Task AddToCounterAsync(
        TikvBytes counter,
        long amount = 1,
        CancellationToken cancellationToken = default
    )
    {
        using var running = _lifetime.StartCall();
        BeginChange();
        var name = ByteString.CopyFrom(counter.Span);
        var key = CounterEncoding.KeyOfShard(counter, ShardOf(name));
        var requestKey = _context.RequestKey(key);
        bool needsRead;
        using (_lifetime.EnterIfOpen())
            needsRead = !_isPessimistic && _writes.Find(requestKey) is not { IsKnown: true };

        // The read doesn't wait for the turn, so that additions to several counters share a round trip.
        var reading = needsRead ? _snapshot.Current.GetAsync(key, cancellationToken) : Task.FromResult<byte[]?>(null);
        try
        {
            _takesTurns = true;
            using var turn = await TakeTurnAsync(cancellationToken).ConfigureAwait(false);
            if (_isPessimistic)
                await LockShardAsync(name, requestKey, cancellationToken).ConfigureAwait(false);
            var value = await reading.ConfigureAwait(false);
            using (_lifetime.EnterIfOpen())
            {
                if (_writes.Find(requestKey) is { IsKnown: true } own)
                    value = own.KnownValue?.ToByteArray();
                var sum = checked(CounterEncoding.Parse(key, value) + amount);
                _writes.Put(requestKey, ByteString.CopyFromUtf8(CounterEncoding.Format(sum)));
            }
        }
        finally
        {
            await ((Task)reading).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    public async Task<byte[]?> LockAsync(
        TikvBytes key,
        TimeSpan? wait = null,
        CancellationToken cancellationToken = default
    ) => (await LockAsync([key], wait, cancellationToken).ConfigureAwait(false))[0];

    public async Task<IReadOnlyList<byte[]?>> LockAsync(
        IReadOnlyList<TikvBytes> keys,
        TimeSpan? wait = null,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(keys);
        ArgumentOutOfRangeException.ThrowIfLessThan(wait ?? TimeSpan.Zero, TimeSpan.Zero, nameof(wait));
        using var running = _lifetime.StartCall();
        BeginChange();
        var requestKeys = keys.Select(_context.RequestKey).ToList();
        if (wait is not null)
            MayReserve = false;
        if (!_isPessimistic)
        {
            var values = await BatchGetAsync(keys, cancellationToken).ConfigureAwait(false);
            using (_lifetime.EnterIfOpen())
            {
                foreach (var requestKey in _writes.FindUnlocked(requestKeys))
                    _writes.Lock(requestKey, taken: null);
            }

            return values;
        }

        using var turn = await TakeTurnAsync(cancellationToken, wait ?? TimeSpan.Zero).ConfigureAwait(false);
        await LockAtStoresAsync(requestKeys, LockPurpose.Read, wait, cancellationToken).ConfigureAwait(false);
        using (_lifetime.EnterIfOpen())
            return requestKeys.ConvertAll(requestKey => _writes.Find(requestKey)!.KnownValue?.ToByteArray());
    }

    public async Task<IReadOnlyList<Pair>> LockAvailableAsync(
        KeyRange range,
        int limit = 1,
        CancellationToken cancellationToken = default
    )
    {
        using var running = _lifetime.StartCall();
        BeginChange();
        new ScanOptions().Check(range.Start.Span, range.End.Span);
        if (limit < 1)
            throw new InvalidRequestException($"limit {limit}: lock at least 1 key");
        if (!_isPessimistic)
            throw new InvalidRequestException(
                "only a pessimistic transaction can skip locked keys: set TransactionOptions.Pessimistic"
            );
        if (_context.IsTikv)
            throw new InvalidRequestException("TiKV cannot skip locked keys: use LockAsync without a wait");
        using var turn = await TakeTurnAsync(cancellationToken).ConfigureAwait(false);
        // This does not count as a read of the snapshot: it returns only keys that it has locked.
        await _snapshot.RefreshIfUnreadAsync(cancellationToken).ConfigureAwait(false);
        var locked = new List<Pair>();
        ReadRange? rest = RequestRangeOf(range);
        while (rest is not null && locked.Count < limit)
        {
            var page = await LockPageAsync(rest.Value, limit - locked.Count, cancellationToken).ConfigureAwait(false);
            foreach (var pair in page.Pairs)
                locked.Add(new Pair(_context.Keys.ToUserKey(pair.Key).ToArray(), pair.Value.ToByteArray()));
            rest = page.Rest;
        }

        _lifetime.ThrowIfEnded();
        return locked;
    }

    public Savepoint SetSavepoint()
    {
        using (_lifetime.EnterIfIdle("a savepoint cannot be set"))
            return _writes.SetSavepoint();
    }

    public void RollBackTo(Savepoint savepoint)
    {
        using (_lifetime.EnterIfIdle("a transaction cannot return to a savepoint"))
            _writes.RollBackTo(savepoint);
    }

    public Task CommitAsync(CancellationToken cancellationToken = default) =>
        CommitBeforeAsync(ulong.MaxValue, cancellationToken);

    public Task CommitBeforeAsync(ulong deadline, CancellationToken cancellationToken = default) =>
        _context.Telemetry.ObserveAsync("txn.commit", async () =>
        {
            if (!_lifetime.TryStartCommit())
                throw Fail(
                    TransactionLifetime.CallsAreRunning(
                        "the transaction is rolled back, because it cannot be committed"
                    )
                );
            Exception? failure = null;
            try
            {
                CommitTimestamp = await RunCommitAsync(deadline, cancellationToken).ConfigureAwait(false);
            }
            catch (KeyExistsException e) when (_layer is not null)
            {
                failure = _layer.Explain(e);
                throw failure;
            }
            catch (Exception e)
            {
                failure = e;
                NoteConflict(e);
                throw;
            }
            finally
            {
                _locks?.Forget();
                _lifetime.EndCommit(failure);
            }
        });

    public void RollBack()
    {
        Abort(failure: null);
        if (_lifetime.IsCommitting)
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

    /// <summary>Makes the commit validate the reads, at any isolation level, and even if nothing is written.</summary>
    /// <returns>False if the cluster cannot validate them.</returns>
    internal bool TryRequireCurrentReads()
    {
        using (_lifetime.EnterIfOpen())
        {
            MayReserve = false;
            _requiresCurrentReads = true;
            return !_context.IsTikv || ReadSetValidator.Of(_context, _snapshot, _snapshot.Reads, _writes) is null;
        }
    }

    /// <summary>Makes the commit validate a range that the transaction has read, at any isolation level.</summary>
    internal void RequireUnchanged(KeyRange range)
    {
        using (_lifetime.EnterIfOpen())
            _snapshot.Require(RequestRangeOf(range));
    }

    /// <summary>Returns the transaction's layer. From now on, a repeated read needs no request.</summary>
    internal T GetLayer<T>(Func<Transaction, T> create)
        where T : ITransactionLayer
    {
        using (_lifetime.EnterIfOpen())
        {
            _snapshot.Current.Cache ??= new ReadCache();
            _layer ??= create(this);
            return (T)_layer;
        }
    }

    /// <summary>Counts a call of the layer as running, so that no commit or savepoint can divide it.</summary>
    internal TransactionLifetime.RunningCall StartCall() => _lifetime.StartCall();

    /// <summary>Returns the snapshot, which no longer moves. Reads from it are not validated.</summary>
    internal async Task<Snapshot> FixSnapshotAsync(CancellationToken cancellationToken)
    {
        using var running = _lifetime.StartCall();
        using (await TakeTurnAsync(cancellationToken).ConfigureAwait(false))
            await BeginReadAsync(scanned: null, cancellationToken).ConfigureAwait(false);
        var call = _context.Start("creating a snapshot", RetrySafety.Read, cancellationToken);
        await _snapshot.Current.EnsureTimestampAsync(call).ConfigureAwait(false);
        return _snapshot.Current;
    }

    /// <summary>Writes distinct keys: all of them, or none.</summary>
    internal async Task WriteAllAsync(IEnumerable<KeyWrite> writes, CancellationToken cancellationToken)
    {
        using var running = _lifetime.StartCall();
        BeginChange();
        var mutations = writes.Select(ToMutation).ToList();
        using var turn = await TakeTurnAsync(cancellationToken).ConfigureAwait(false);
        if (_isPessimistic)
            await LockAtStoresAsync(mutations.ConvertAll(m => m.Key), LockPurpose.Write, wait: null, cancellationToken)
                .ConfigureAwait(false);
        using (_lifetime.EnterIfOpen())
        {
            if (_writes.WriteAll(mutations) is { } existing)
                throw KeyErrorConverter.Exists(existing, _context.Keys);
        }

        Mutation ToMutation(KeyWrite write) =>
            RequestLimits.CheckEntry(write.Key.Span, write.Value.Length) is { } error
                ? throw new InvalidRequestException(error)
                : new Mutation
                {
                    Op = write.Op,
                    Key = _context.Keys.ToRequestKey(write.Key.Span),
                    Value = ByteString.CopyFrom(write.Value.Span),
                };
    }

    /// <inheritdoc cref="WriteBuffer.CheckLimits"/>
    internal void CheckLimits(int keys, long bytes) => _writes.CheckLimits(keys, bytes);

    /// <summary>
    /// Locks keys at their stores, before the application's first call. That changes nothing about its calls. An
    /// optimistic transaction relies on locks only in its commit.
    /// </summary>
    internal async Task ReserveAsync(List<ByteString> requestKeys, TimeSpan wait, CancellationToken cancellationToken)
    {
        using var running = _lifetime.StartCall();
        await LockAtStoresAsync(requestKeys, LockPurpose.Read, wait, cancellationToken).ConfigureAwait(false);
        using (_lifetime.EnterIfOpen())
            requestKeys.ForEach(key => _writes.Find(key)!.IsOnlyReserved = true);
        if (!_isPessimistic)
            _snapshot.MoveTo(0);
    }

    /// <summary>Lets this client's retries go first if this transaction competes with them.</summary>
    /// <exception cref="WriteConflictException">It does, and is rolled back.</exception>
    internal void YieldToRetries()
    {
        if (_context.Conflicts.IsEmpty)
            return;
        BufferedKey? contested;
        using (_lifetime.Enter())
            contested = IsOpen ? _writes.Keys.FirstOrDefault(IsContested) : null;
        if (contested is null)
            return;
        var key = _context.Keys.ToUserKey(contested.RequestKey).ToArray();
        var message =
            $"other transactions are already waiting to write key {KeyText.Brief(key)}: run this transaction again";
        throw Fail(new WriteConflictException(message, key, conflictTimestamp: 0));

        bool IsContested(BufferedKey own)
        {
            var queueKey = QueueKeyOf(own.RequestKey);
            // A transaction that has locked the guard has already had to queue for it.
            return _context.Conflicts.IsHeld(queueKey) && _writes.Find(queueKey)?.Taken is null;
        }
    }

    /// <summary>
    /// Commits the transaction, unless the application has ended it. If an error has ended it, throws that error again:
    /// an application that has caught or missed it must not believe that the transaction is committed.
    /// </summary>
    internal Task CompleteAsync(CancellationToken cancellationToken) =>
        IsOpen ? CommitAsync(cancellationToken) : _lifetime.ThrowIfFailedAsync();

    /// <summary>Frees the memory and the snapshot after the last call. Only the outcome is still needed.</summary>
    internal void Free()
    {
        _writes.Clear();
        _snapshot.Free();
        if (Interlocked.Exchange(ref _counterShards, null) is not { } shards)
            return;
        var lostKey = Conflict is null ? null : _context.Keys.ToUserKey(Conflict.Key).ToArray();
        foreach (var (counter, shard) in shards)
        {
            if (lostKey is not null && lostKey.SequenceEqual(CounterEncoding.KeyOfShard(counter.Memory, shard)))
                _context.CounterShards.NoteCollision(counter);
            _context.CounterShards.Release(counter, shard);
        }
    }

    private ReadRange RequestRangeOf(KeyRange range) =>
        new(_context.Keys.ToRequestStart(range.Start.Span), _context.Keys.ToRequestEnd(range.End.Span));

    private int ShardOf(ByteString counter)
    {
        using (_lifetime.EnterIfOpen())
        {
            _counterShards ??= [];
            if (!_counterShards.ContainsKey(counter))
                _counterShards.Add(counter, _context.CounterShards.Take(counter));
            return _counterShards[counter];
        }
    }

    /// <summary>A pessimistic transaction waits instead of conflicting, and then finds a newer commit.</summary>
    private async Task LockShardAsync(ByteString counter, ByteString requestKey, CancellationToken cancellationToken)
    {
        var hasCollided = true;
        try
        {
            var taken = await LockAtStoresAsync([requestKey], LockPurpose.Add, wait: null, cancellationToken)
                .ConfigureAwait(false);
            hasCollided = taken is [var only] && only.ForUpdateTs > Math.Max(StartTimestamp, ReadTimestamp);
        }
        finally
        {
            if (hasCollided)
                _context.CounterShards.NoteCollision(counter);
        }
    }

    /// <returns>The commit timestamp; null if there is nothing to commit.</returns>
    private async Task<ulong?> RunCommitAsync(ulong deadline, CancellationToken cancellationToken)
    {
        // A retry that has only read doesn't need the keys that were reserved for it.
        if (!_hasChanges)
        {
            _locks?.ReleaseAll();
            _writes.Clear();
        }

        ReadSetValidator? check = null;
        var validatesAll = _requiresCurrentReads || (_isSerializable && _writes.Keys.Count > 0);
        var reads = validatesAll ? _snapshot.Reads : _snapshot.RequiredReads;
        if (reads is not null)
        {
            using (_lifetime.Enter())
                check = ReadSetValidator.Of(_context, _snapshot, reads, _writes);
        }

        var call = _context.Start("starting a commit", RetrySafety.Read, cancellationToken);
        if (_writes is not { Keys.Count: > 0, Primary: { } primary })
        {
            if (check is not null)
                await check
                    .RunAsync(call, await _context.TimestampAsync(call).ConfigureAwait(false))
                    .ConfigureAwait(false);
            return null;
        }

        var isNew = StartTimestamp == 0;
        var startTs = await _snapshot.Start.EnsureTimestampAsync(call).ConfigureAwait(false);
        if (!_isPessimistic && _locks is not null)
            await _locks.TakeForCommitAsync(_writes, _snapshot.Current, call).ConfigureAwait(false);
        var minCommitTs = isNew ? startTs + 1 : 0;
        var committer = new TwoPhaseCommitter(
            _context,
            startTs,
            minCommitTs,
            [.. _writes.Keys],
            primary,
            deadline,
            check,
            NoteWaitFor
        )
        {
            Layer = _layer,
        };
        return await committer.RunAsync(cancellationToken).ConfigureAwait(false);
    }

    private void NoteWaitFor(ByteString requestKey) => RetryTicket?.NoteWaitFor(requestKey);

    private void NoteConflict(Exception failure)
    {
        if (failure is not WriteConflictException conflict)
            return;
        _layer?.NoteConflict(conflict);
        // A record's index entries change with each commit, so retries must queue for the record.
        var origin = _layer?.OriginOf(conflict.Key) ?? conflict.Key;
        var key = _context.Keys.ToRequestKey(origin.Span);
        using (_lifetime.Enter())
        {
            var claimed = _isPessimistic ? _locks?.Order ?? [] : _writes.Keys.Select(own => own.RequestKey);
            Conflict ??= new LostConflict(key, QueueKeyOf(key), [.. claimed.Take(RetryPolicy.MaxReservedKeys)]);
        }
    }

    /// <summary>Returns the <see cref="LostConflict.QueueKey"/> for a conflict over a key.</summary>
    private ByteString QueueKeyOf(ByteString requestKey)
    {
        if (!_isSerializable || _snapshot.Reads.FindScanOf(requestKey) is not { } scan)
            return requestKey;
        // A bound may be empty, or longer than any key.
        var start = _context.Keys.ToUserKey(scan.Start).Span;
        return RequestLimits.CheckKey(start) is null ? scan.Start : _context.Keys.ToRequestKey([0]);
    }

    /// <returns>False if the caller must read the key from the snapshot.</returns>
    private bool TryReadOwn(ByteString requestKey, out byte[]? value)
    {
        using (_lifetime.EnterIfOpen())
        {
            var own = _writes.Find(requestKey);
            value = own?.KnownValue?.ToByteArray();
            if (own is { IsKnown: true })
                return true;
            _snapshot.Reads.Add(requestKey);
            return false;
        }
    }

    /// <summary>
    /// Prepares the snapshot for a read, or aborts the transaction. The caller must be first in the call queue.
    /// </summary>
    private async ValueTask BeginReadAsync(ReadRange? scanned, CancellationToken cancellationToken)
    {
        try
        {
            await _snapshot.BeginReadAsync(scanned, cancellationToken).ConfigureAwait(false);
        }
        catch (WriteConflictException e)
        {
            Fail(e);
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
            using (_lifetime.StartCall())
            {
                var hasPair = left > 0 && await pairs.MoveNextAsync().ConfigureAwait(false);
                _lifetime.ThrowIfEnded();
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
        var (own, progress) = await BeginScanAsync(
                new KeyRange(start, end),
                options.Reverse,
                hasTurn,
                cancellationToken
            )
            .ConfigureAwait(false);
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
                var pair in WriteBufferOverlay.OverlayAsync(snapshot, own, options, _context.Keys).ConfigureAwait(false)
            )
            {
                progress.Reach(_context.Keys.ToRequestKey(pair.Key));
                yield return pair;
            }

            progress.IsComplete = true;
        }
        finally
        {
            using (_lifetime.Enter())
                _snapshot.Reads.EndScan(progress);
        }
    }

    /// <returns>
    /// The transaction's own keys in the range, and the scan's entry in the read set, which must be ended.
    /// </returns>
    private async ValueTask<(List<BufferedValue> Own, ScanProgress Progress)> BeginScanAsync(
        KeyRange keys,
        bool isReverse,
        bool hasTurn,
        CancellationToken cancellationToken
    )
    {
        var range = RequestRangeOf(keys);
        using var turn = hasTurn ? null : await TakeTurnAsync(cancellationToken).ConfigureAwait(false);
        await BeginReadAsync(range, cancellationToken).ConfigureAwait(false);
        using (_lifetime.EnterIfOpen())
            return (_writes.KnownValuesIn(range), _snapshot.Reads.BeginScan(range, isReverse));
    }

    private async Task WriteAsync(
        TikvBytes key,
        TikvBytes value,
        Action<WriteBuffer, ByteString, ByteString> write,
        CancellationToken cancellationToken
    )
    {
        using var running = _lifetime.StartCall();
        BeginChange();
        if (RequestLimits.CheckEntry(key.Span, value.Length) is { } error)
            throw new InvalidRequestException(error);
        var requestKey = _context.Keys.ToRequestKey(key.Span);
        var bytes = ByteString.CopyFrom(value.Span);
        using var turn = await TakeTurnAsync(cancellationToken).ConfigureAwait(false);
        if (_isPessimistic)
            await LockAtStoresAsync([requestKey], LockPurpose.Write, wait: null, cancellationToken)
                .ConfigureAwait(false);
        using (_lifetime.EnterIfOpen())
            write(_writes, requestKey, bytes);
    }

    /// <summary>
    /// Takes the pessimistic locks that the transaction lacks, and returns them. The caller must be first in the call
    /// queue.
    /// </summary>
    private async Task<AcquiredLock[]> LockAtStoresAsync(
        List<ByteString> requestKeys,
        LockPurpose purpose,
        TimeSpan? wait,
        CancellationToken cancellationToken
    )
    {
        if (UnclaimedQueueKey is { } queueKey && requestKeys.Contains(queueKey))
            UnclaimedQueueKey = null;
        List<KeyToLock> wanted;
        using (_lifetime.EnterIfOpen())
            wanted = _writes
                .FindUnlocked(requestKeys)
                .ConvertAll(key => new KeyToLock(key, _snapshot.MustBeUnchanged(key, purpose)));
        AcquiredLock[] taken = [];
        if (wanted.Count > 0)
        {
            var primary = _writes.Primary ?? wanted[0].Key;
            taken = await TakeLocksAsync(
                    locks =>
                        locks.TakeAsync(
                            wanted,
                            primary,
                            Math.Max(StartTimestamp, ReadTimestamp),
                            wait,
                            cancellationToken
                        ),
                    wanted.Count,
                    cancellationToken
                )
                .ConfigureAwait(false);
        }

        using (_lifetime.EnterIfOpen())
        {
            for (var i = 0; i < taken.Length; i++)
            {
                _writes.Lock(wanted[i].Key, _isPessimistic ? taken[i] : null);
                _snapshot.NoteLock(wanted[i].Key, taken[i], purpose);
            }

            requestKeys.ForEach(key => _writes.Find(key)!.IsOnlyReserved = false);
        }

        return taken;
    }

    /// <summary>Locks available keys at the start of a range. The caller must be first in the call queue.</summary>
    private async Task<LockedPage> LockPageAsync(ReadRange range, int limit, CancellationToken cancellationToken)
    {
        var page = await TakeLocksAsync(
                locks => locks.TakeAvailableAsync(NewSearch(), CheckLimits, cancellationToken),
                limit,
                cancellationToken
            )
            .ConfigureAwait(false);
        using (_lifetime.EnterIfOpen())
        {
            // A store that has lost one of this transaction's locks offers the key again.
            var added = page.Pairs.Where(pair => _writes.Find(pair.Key) is null).ToList();
            foreach (var pair in added)
                _writes.Lock(pair.Key, new AcquiredLock(pair.Value, ReadTimestamp));
            return page with { Pairs = added };
        }

        LockAvailableCall NewSearch() => new(_context, StartTimestamp, ReadTimestamp, _writes.Primary, range, limit);

        void CheckLimits(List<ByteString> requestKeys)
        {
            using (_lifetime.EnterIfOpen())
                _writes.FindUnlocked(requestKeys);
        }
    }

    private async Task<T> TakeLocksAsync<T>(
        Func<PessimisticLocks, Task<T>> take,
        int keys,
        CancellationToken cancellationToken
    )
    {
        if (_locks is null)
        {
            var call = _context.Start("starting a transaction", RetrySafety.Read, cancellationToken);
            var startTs = await _snapshot.Start.EnsureTimestampAsync(call).ConfigureAwait(false);
            using (_lifetime.EnterIfOpen())
                _locks = new PessimisticLocks(_context, startTs, loadsValues: _isPessimistic, NoteWaitFor);
        }

        try
        {
            return await _context.Telemetry.ObserveAsync("txn.lock", () => take(_locks), keys).ConfigureAwait(false);
        }
        catch (TxnRetryableException e)
        {
            // A commit would now write only part of the transaction. The rollback also lets other transactions have the
            // locks.
            Fail(e);
            throw;
        }
        catch (OperationCanceledException)
        {
            if (!cancellationToken.IsCancellationRequested)
                _lifetime.ThrowIfEnded();
            throw PessimisticLocks.Interrupted(cancellationToken);
        }
    }

    /// <summary>Waits until earlier calls have changed the buffer.</summary>
    /// <param name="wait">How much longer than the call timeout that may take.</param>
    private async ValueTask<IDisposable?> TakeTurnAsync(CancellationToken cancellationToken, TimeSpan wait = default)
    {
        if (!_takesTurns)
            return null;
        var timeout = wait + _context.Options.CallTimeout;
        return await _context.Calls.EnterAsync(this, timeout, cancellationToken).ConfigureAwait(false)
            ?? throw new DeadlineExceededException(
                $"the call has waited {timeout.TotalSeconds:0.###} s for earlier calls of its transaction, which "
                    + "lock keys and delete ranges one after the other: lock many keys with a single LockAsync"
            );
    }

    /// <summary>Rolls the transaction back because of an error, and returns that error.</summary>
    internal Exception Fail(Exception failure)
    {
        NoteConflict(failure);
        Abort(failure);
        return failure;
    }

    /// <summary>Rolls the transaction back, unless it has ended or is committing.</summary>
    internal void Abort(Exception? failure)
    {
        if (!_lifetime.TryAbort(failure) || _locks is null)
            return;
        if (_writes.Primary is { } primary)
            _context.Locks.NoteOwnRollback(StartTimestamp, primary);
        _locks.ReleaseAll();
    }

    /// <summary>Begins each call that writes or locks.</summary>
    private void BeginChange()
    {
        if (_isReadOnly)
            throw new InvalidRequestException(
                "a transaction with a given start timestamp can only read, because another one may have the same "
                    + "timestamp: begin one without it, and compare the values that must not have changed"
            );
        _hasChanges = true;
    }
}
