using System.Runtime.CompilerServices;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <inheritdoc cref="ITransaction"/>
/// <remarks>
/// <see cref="TransactionSnapshot"/> decides what reads see, and which locks conflict. Each call counts as running from
/// its start to its end, and uses the buffer and the read set only under the lock of <see cref="TransactionLifetime"/>.
/// A call that waits for a store before it changes the buffer makes later calls wait in the <see cref="CallQueue"/>.
/// Reads of the snapshot run in parallel.
/// </remarks>
internal sealed class Transaction : ILayeredTransaction
{
    private readonly TxnContext _context;
    private readonly TransactionLifetime _lifetime;
    private readonly TransactionSnapshot _snapshot;
    private readonly WriteBuffer _writes;
    private readonly TransactionState _state;
    private readonly CallQueue _calls;
    private readonly TransactionLocks _locks;
    private readonly bool _isReadOnly;
    private readonly bool _isPessimistic;
    private readonly bool _isSerializable;
    private readonly bool _ignoresAmbientTransaction;
    private readonly bool _yieldsToLocks;
    private readonly bool _mayUseDiskReserve;
    private readonly bool _isPrepared;

    /// <summary>Null until the transaction adds to a counter.</summary>
    private TransactionCounters? _counters;
    private ITransactionLayer? _layer;
    private Action<ByteString>? _onGet;
    private ulong _deadline = ulong.MaxValue;
    private bool _hasChanges;
    private bool _requiresCurrentReads;

    /// <inheritdoc cref="TransactionSnapshot(TxnContext, ulong)"/>
    internal Transaction(TxnContext context, ulong startTimestamp, TransactionOptions? options)
    {
        _context = context;
        _isReadOnly = options?.StartTimestamp is not null;
        _isPessimistic = options is { Pessimistic: true };
        _isSerializable = context.IsSerializable(options);
        _ignoresAmbientTransaction = options is { IgnoresAmbientTransaction: true };
        _yieldsToLocks = options is { YieldsToLocks: true };
        _mayUseDiskReserve = options is { MayUseDiskReserve: true };
        _isPrepared = options is { IsPrepared: true };
        _lifetime = new TransactionLifetime(this);
        _snapshot = new TransactionSnapshot(context, startTimestamp);
        _writes = new WriteBuffer(context.Options);
        _calls = new CallQueue(context, isOrdered: _isPessimistic);
        _state = new TransactionState(context, _lifetime, _snapshot, _writes, _isPessimistic, _isSerializable);
        Retry = new RetryState(_state);
        _locks = new TransactionLocks(_state, _calls, Retry, Fail);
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

    internal bool HasRunningCalls => _lifetime.HasRunningCalls;

    internal RetryState Retry { get; }

    /// <summary>Whether the application has begun the transaction inside a <c>TransactionScope</c>.</summary>
    internal bool BeganInScope { get; init; }

    bool ILayeredTransaction.IsPessimistic => _isPessimistic;

    Action<ByteString>? ILayeredTransaction.OnGet
    {
        set => _onGet = value;
    }

    TxnContext IClientReader.Context => _context;

    ILayeredTransaction IClientReader.Transaction => this;

    public ITransactionalReader WithoutValidation() => new UnvalidatedReader(this, _context);

    public async Task<byte[]?> GetAsync(TikvBytes key, CancellationToken cancellationToken = default) =>
        (await GetMappedAsync(key, mapping: null, cancellationToken).ConfigureAwait(false)).Value?.ToByteArray();

    public Task<MappedValue> GetMappedAsync(TikvBytes key, KeyMapping? mapping, CancellationToken cancellation) =>
        GetAsync(key, mapping, isValidated: true, cancellation);

    public Task<IReadOnlyList<byte[]?>> BatchGetAsync(
        IReadOnlyList<TikvBytes> keys,
        CancellationToken cancellationToken = default
    ) => BatchGetAsync(keys, maxBytes: null, isValidated: true, cancellationToken);

    Task<IReadOnlyList<byte[]?>> IBoundedReader.BatchGetFirstAsync(
        IReadOnlyList<TikvBytes> keys,
        CancellationToken cancellationToken
    ) => BatchGetAsync(keys, BatchGet.FirstBytes, isValidated: true, cancellationToken);

    public IAsyncEnumerable<Pair> ScanAsync(
        TikvBytes start,
        TikvBytes end,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    ) => ScanAsync(new KeyRange(start, end), options, mapping: null, isValidated: true, cancellationToken);

    public IAsyncEnumerable<MappedPair> ScanMappedAsync(
        KeyRange range,
        ScanOptions? options,
        KeyMapping? mapping,
        CancellationToken cancellation
    ) => ScanAsync(range, options, mapping, isValidated: true, cancellation).Select(pair => new MappedPair(pair));

    public Task<long> CountAsync(KeyRange range, int? limit = null, CancellationToken cancellationToken = default) =>
        CountAsync(range, limit, isValidated: true, cancellationToken);

    internal async Task<MappedValue> GetAsync(
        TikvBytes key,
        KeyMapping? mapping,
        bool isValidated,
        CancellationToken cancellationToken
    )
    {
        using var running = _lifetime.StartCall();
        var requestKey = _context.RequestKey(key);
        using (await _calls.EnterAsync(cancellationToken).ConfigureAwait(false))
        {
            if (TryReadOwn(requestKey, isValidated, out var own))
                return new MappedValue(own);
            await BeginReadAsync(scanned: null, cancellationToken).ConfigureAwait(false);
        }

        var found = await _snapshot.Current.GetMappedAsync(key, mapping, cancellationToken).ConfigureAwait(false);
        _lifetime.ThrowIfEnded();
        return new MappedValue(found.Value);
    }

    /// <inheritdoc cref="BatchGet" path="/param"/>
    internal async Task<IReadOnlyList<byte[]?>> BatchGetAsync(
        IReadOnlyList<TikvBytes> keys,
        int? maxBytes,
        bool isValidated,
        CancellationToken cancellationToken
    )
    {
        ArgumentNullException.ThrowIfNull(keys);
        using var running = _lifetime.StartCall();
        var values = new byte[]?[keys.Count];
        var others = new List<int>();
        var count = 0;
        using (await _calls.EnterAsync(cancellationToken).ConfigureAwait(false))
        {
            for (var ownBytes = 0L; count < keys.Count && ownBytes < (maxBytes ?? long.MaxValue); count++)
            {
                if (!TryReadOwn(_context.RequestKey(keys[count]), isValidated, out var own))
                    others.Add(count);
                values[count] = own?.ToByteArray();
                ownBytes += own?.Length ?? 0;
            }

            if (others.Count > 0)
                await BeginReadAsync(scanned: null, cancellationToken).ConfigureAwait(false);
        }

        if (others.Count > 0)
        {
            var read = await _snapshot
                .Current.BatchGetAsync([.. others.Select(i => keys[i])], maxBytes, cancellationToken)
                .ConfigureAwait(false);
            for (var i = 0; i < read.Count; i++)
                values[others[i]] = read[i];
            if (read.Count < others.Count)
                count = others[read.Count];
        }

        _lifetime.ThrowIfEnded();
        Array.Resize(ref values, count);
        return values;
    }

    internal IAsyncEnumerable<Pair> ScanAsync(
        KeyRange range,
        ScanOptions? options,
        KeyMapping? mapping,
        bool isValidated,
        CancellationToken cancellationToken
    )
    {
        _lifetime.ThrowIfEnded();
        options ??= new ScanOptions();
        options.Check(range.Start.Span, range.End.Span);
        return EnumerateAsync(range, options, mapping, isValidated, cancellationToken);
    }

    internal async Task<long> CountAsync(
        KeyRange range,
        int? limit,
        bool isValidated,
        CancellationToken cancellationToken
    )
    {
        using var running = _lifetime.StartCall();
        new ScanOptions { Limit = limit }.Check(range.Start.Span, range.End.Span);
        var (own, progress) = await BeginScanAsync(
                range,
                new ScanOptions(),
                isAtHead: false,
                isValidated,
                cancellationToken
            )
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
                _snapshot.ReadsOf(isValidated).EndScan(progress);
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
        _calls.KeepOrder();
        using var head = await _calls.EnterAsync(cancellationToken).ConfigureAwait(false);
        var requestKeys = new List<ByteString>();
        long bytes = 0;
        var pairs = MergeAsync(
            new(start, end),
            options,
            mapping: null,
            isAtHead: true,
            isValidated: true,
            cancellationToken
        );
        await foreach (var pair in pairs.ConfigureAwait(false))
        {
            _lifetime.ThrowIfEnded();
            requestKeys.Add(_context.Keys.ToRequestKey(pair.Key));
            bytes += requestKeys[^1].Length + pair.Value.Length;
            // The range may be far larger than the memory.
            _writes.CheckLimits(requestKeys.Count, bytes);
        }

        if (_isPessimistic)
            await _locks.LockAsync(requestKeys, LockPurpose.Write, wait: null, cancellationToken).ConfigureAwait(false);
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
        using (_lifetime.EnterIfOpen())
            _counters ??= new TransactionCounters(_state, _calls, _locks);
        await _counters.AddAsync(counter, amount, cancellationToken).ConfigureAwait(false);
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
            Retry.MayReserve = false;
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

        using var head = await _calls.EnterAsync(cancellationToken, wait ?? TimeSpan.Zero).ConfigureAwait(false);
        await _locks.LockAsync(requestKeys, LockPurpose.Read, wait, cancellationToken).ConfigureAwait(false);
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
        using var head = await _calls.EnterAsync(cancellationToken).ConfigureAwait(false);
        return await _locks.LockAvailableAsync(RequestRangeOf(range), limit, cancellationToken).ConfigureAwait(false);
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
                CommitTimestamp = await RunCommitAsync(Math.Min(deadline, _deadline), cancellationToken)
                    .ConfigureAwait(false);
                _layer?.NoteCommit(_writes);
            }
            catch (KeyExistsException e) when (_layer is not null)
            {
                failure = _layer.Explain(e);
                throw failure;
            }
            catch (ConditionFailedException e)
            {
                // The transaction has failed, even if no explanation can be found.
                failure = e;
                var condition = _writes.Find(e.RequestKey)!.Condition!;
                failure = await condition.ExplainAsync(cancellationToken).ConfigureAwait(false);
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
                _locks.Taken?.Forget();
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
            Retry.MayReserve = false;
            _requiresCurrentReads = true;
            return !_context.IsTikv || ReadSetValidator.Of(_context, _snapshot, _snapshot.Reads, _writes) is null;
        }
    }

    /// <summary>
    /// Locks keys at their stores, before the application's first call. That changes nothing about its calls. An
    /// optimistic transaction relies on locks only in its commit.
    /// </summary>
    internal async Task ReserveAsync(List<ByteString> requestKeys, TimeSpan wait, CancellationToken cancellationToken)
    {
        using var running = _lifetime.StartCall();
        using var head = await _calls.EnterAsync(cancellationToken).ConfigureAwait(false);
        await _locks.LockAsync(requestKeys, LockPurpose.Read, wait, cancellationToken).ConfigureAwait(false);
        using (_lifetime.EnterIfOpen())
            requestKeys.ForEach(key => _writes.Find(key)!.IsOnlyReserved = true);
        if (!_isPessimistic)
            _snapshot.MoveTo(0);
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
        Interlocked.Exchange(ref _counters, null)?.Release(Retry.Conflict);
    }

    /// <summary>Rolls the transaction back, unless it has ended or is committing.</summary>
    internal void Abort(Exception? failure)
    {
        if (_lifetime.TryAbort(failure))
            _locks.RollBack();
    }

    public Exception Fail(Exception failure)
    {
        NoteConflict(failure);
        Abort(failure);
        return failure;
    }

    T ILayeredTransaction.GetLayer<T>(Func<ILayeredTransaction, T> create)
    {
        using (_lifetime.EnterIfOpen())
        {
            _snapshot.Current.Cache ??= new ReadCache();
            _layer ??= create(this);
            return (T)_layer;
        }
    }

    TransactionLifetime.RunningCall ILayeredTransaction.StartCall() => _lifetime.StartCall();

    Task ILayeredTransaction.PrefetchAsync(IEnumerable<ByteString> requestKeys, CancellationToken cancellationToken)
    {
        using (_lifetime.EnterIfOpen())
            _snapshot.Current.Cache ??= new ReadCache();
        TikvBytes[] keys = [.. requestKeys.Select(key => (TikvBytes)_context.Keys.ToUserKey(key))];
        return BatchGetAsync(keys, BatchGet.FirstBytes, isValidated: false, cancellationToken);
    }

    void ILayeredTransaction.LimitCommit(ulong deadline) => _deadline = deadline;

    void ILayeredTransaction.CheckLimits(int keys, long bytes) => _writes.CheckLimits(keys, bytes);

    void ILayeredTransaction.RequireUnchanged(KeyRange range)
    {
        using (_lifetime.EnterIfOpen())
            _snapshot.Require(RequestRangeOf(range));
    }

    async Task<ISnapshot> ILayeredTransaction.FixSnapshotAsync(CancellationToken cancellationToken)
    {
        using var running = _lifetime.StartCall();
        using (await _calls.EnterAsync(cancellationToken).ConfigureAwait(false))
            await BeginReadAsync(scanned: null, cancellationToken).ConfigureAwait(false);
        var call = _context.Start("creating a snapshot", RetrySafety.Read, cancellationToken);
        await _snapshot.Current.EnsureTimestampAsync(call).ConfigureAwait(false);
        return _snapshot.Current;
    }

    async Task ILayeredTransaction.WriteAllAsync(IEnumerable<KeyWrite> writes, CancellationToken cancellationToken)
    {
        using var running = _lifetime.StartCall();
        BeginChange();
        var requested = writes.Select(ToRequest).ToList();
        using var head = await _calls.EnterAsync(cancellationToken).ConfigureAwait(false);
        if (_isPessimistic)
            await _locks
                .LockAsync(requested.ConvertAll(write => write.Key), LockPurpose.Write, wait: null, cancellationToken)
                .ConfigureAwait(false);
        RequestWrite refused;
        bool isInserted;
        using (_lifetime.EnterIfOpen())
        {
            if (_writes.WriteAll(requested) is not { } write)
                return;
            refused = write;
            isInserted = !_isPessimistic && _writes.Find(write.Key) is { Op: Op.Insert or Op.CheckNotExists };
        }

        if (refused.Condition is { } condition)
        {
            // If the transaction's own insertion hides the expected value, no retry can help.
            var error = await condition.ExplainAsync(cancellationToken).ConfigureAwait(false);
            if (!isInserted || error is not TxnRetryableException)
                throw error;
        }

        throw KeyErrorConverter.Exists(refused.Key, _context.Keys);
    }

    private RequestWrite ToRequest(KeyWrite write) =>
        RequestLimits.CheckEntry(write.Key.Span, write.Value.Length) is { } error
            ? throw new InvalidRequestException(error)
            : new(
                write.Op,
                _context.Keys.ToRequestKey(write.Key.Span),
                ByteString.CopyFrom(write.Value.Span),
                write.Condition
            );

    private ReadRange RequestRangeOf(KeyRange range) =>
        new(_context.Keys.ToRequestStart(range.Start.Span), _context.Keys.ToRequestEnd(range.End.Span));

    /// <returns>The commit timestamp; null if there is nothing to commit.</returns>
    private async Task<ulong?> RunCommitAsync(ulong deadline, CancellationToken cancellationToken)
    {
        // A retry that has only read doesn't need the keys that were reserved for it.
        if (!_hasChanges)
        {
            _locks.Taken?.ReleaseAll();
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

        if (FindRefusal(check) is { } refusal)
        {
            _locks.RollBack();
            throw new InvalidRequestException(refusal);
        }

        if (!_context.StoresCheckConditions)
            await CheckConditionsAsync(cancellationToken).ConfigureAwait(false);
        if (!Retry.HasReservedRange)
            await _context.ReservedRanges.WaitAsync(_writes, cancellationToken).ConfigureAwait(false);
        var isNew = StartTimestamp == 0;
        var startTs = await _snapshot.Start.EnsureTimestampAsync(call).ConfigureAwait(false);
        if (!_isPessimistic && _locks.Taken is { } reserved)
            await reserved.TakeForCommitAsync(_writes, _snapshot.Current, call).ConfigureAwait(false);
        var minCommitTs = isNew || _isPrepared ? _snapshot.NewestTimestamp + 1 : 0;
        var committer = new TwoPhaseCommitter(
            _context,
            startTs,
            minCommitTs,
            [.. _writes.Keys],
            primary,
            deadline,
            check,
            Retry.NoteWaitFor
        )
        {
            Layer = _layer,
            YieldsToLocks = _yieldsToLocks,
            MayUseDiskReserve = _mayUseDiskReserve,
        };
        return await committer.RunAsync(cancellationToken).ConfigureAwait(false);
    }

    private async Task CheckConditionsAsync(CancellationToken cancellationToken)
    {
        try
        {
            await KeyCondition.CheckByReadingAsync(_writes, _snapshot.Current, cancellationToken).ConfigureAwait(false);
        }
        catch
        {
            _locks.RollBack();
            throw;
        }
    }

    /// <returns>Why the transaction's writes and locks must not commit; null if they may.</returns>
    private string? FindRefusal(ReadSetValidator? check)
    {
        if (check is not null && _context.IsTikv)
            return "TiKV cannot validate what a serializable transaction has only read, so nothing was written: lock "
                + "those keys, or permit snapshot isolation with isolation=snapshot in the connection string "
                + "(in tkv, --serializable false)";
        var isInScope = !_ignoresAmbientTransaction && (BeganInScope || AmbientTransaction.Exists);
        return isInScope && _writes.Keys.Any(own => own.IsWritten) ? AmbientTransaction.Refusal : null;
    }

    private void NoteConflict(Exception failure)
    {
        if (failure is not WriteConflictException conflict)
            return;
        _layer?.NoteConflict(conflict);
        Retry.NoteConflict(conflict.Key, _layer?.FindOrigins() ?? [], _locks.Taken);
    }

    /// <returns>False if the caller must read the key from the snapshot.</returns>
    private bool TryReadOwn(ByteString requestKey, bool isValidated, out ByteString? value)
    {
        using (_lifetime.EnterIfOpen())
        {
            _onGet?.Invoke(requestKey);
            var own = _writes.Find(requestKey);
            value = own?.KnownValue;
            if (own is { IsKnown: true })
                return true;
            _snapshot.ReadsOf(isValidated).Add(requestKey);
            return false;
        }
    }

    /// <summary>Prepares the snapshot for a read, or aborts the transaction.</summary>
    private async ValueTask BeginReadAsync(ReadRange? scanned, CancellationToken cancellationToken)
    {
        _calls.AssertEntered();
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
        KeyRange range,
        ScanOptions options,
        KeyMapping? mapping,
        bool isValidated,
        [EnumeratorCancellation] CancellationToken cancellationToken
    )
    {
        var pairs = MergeAsync(range, options, mapping, isAtHead: false, isValidated, cancellationToken)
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

    /// <summary>Returns the pairs of the snapshot and the transaction's own ones. Stop at the limit.</summary>
    private async IAsyncEnumerable<Pair> MergeAsync(
        KeyRange range,
        ScanOptions options,
        KeyMapping? mapping,
        bool isAtHead,
        bool isValidated,
        [EnumeratorCancellation] CancellationToken cancellationToken
    )
    {
        var (own, progress) = await BeginScanAsync(range, options, isAtHead, isValidated, cancellationToken)
            .ConfigureAwait(false);
        // Each of the transaction's deletions can hide a pair of the snapshot.
        var expected = int.CreateSaturating(
            (options.Limit ?? int.MaxValue) + own.LongCount(mine => mine.Value is null)
        );
        var unlimited = options with { Limit = null };
        var snapshot = _snapshot.Current.PagesAsync(
            range,
            unlimited,
            mapping,
            expected,
            Snapshot.CopyPair,
            cancellationToken
        );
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
                _snapshot.ReadsOf(isValidated).EndScan(progress);
        }
    }

    /// <returns>
    /// The transaction's own keys in the range, and the scan's entry in the read set, which must be ended.
    /// </returns>
    private async ValueTask<(List<BufferedValue> Own, ScanProgress Progress)> BeginScanAsync(
        KeyRange keys,
        ScanOptions options,
        bool isAtHead,
        bool isValidated,
        CancellationToken cancellationToken
    )
    {
        var range = RequestRangeOf(keys);
        using var head = isAtHead ? null : await _calls.EnterAsync(cancellationToken).ConfigureAwait(false);
        await BeginReadAsync(range, cancellationToken).ConfigureAwait(false);
        using (_lifetime.EnterIfOpen())
            return (
                _writes.KnownValuesIn(range, options),
                _snapshot.ReadsOf(isValidated).BeginScan(range, options.Reverse)
            );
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
        using var head = await _calls.EnterAsync(cancellationToken).ConfigureAwait(false);
        if (_isPessimistic)
            await _locks
                .LockAsync([requestKey], LockPurpose.Write, wait: null, cancellationToken)
                .ConfigureAwait(false);
        using (_lifetime.EnterIfOpen())
            write(_writes, requestKey, bytes);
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
