using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// Takes the pessimistic locks of a transaction, keeps them alive, and releases them. Only one call may take locks
/// at a time. <see cref="ReleaseAll"/> may be called meanwhile, on any thread. Compare client-go's
/// txnkv/transaction/pessimistic.go.
/// </summary>
/// <remarks>
/// Locks and releases travel on different connections, so either can overtake the other. Therefore a release is
/// repeated after the last lock request has been answered, and a lock request is sent only after the last release has
/// been answered.
/// </remarks>
internal sealed class PessimisticLocks(TxnContext context, ulong startTs, bool loadsValues, Action<ByteString> onWait)
{
    private readonly CancellationTokenSource _end = new();

    /// <summary>Guards the fields below.</summary>
    private readonly Lock _gate = new();

    /// <summary>The keys that may be locked, and whose release has not started.</summary>
    private readonly HashSet<ByteString> _requested = [];

    /// <summary>The ranges of failed requests for available keys. Such a request may still arrive late.</summary>
    private readonly HashSet<ReadRange> _failedRanges = [];
    private CancellationTokenRegistration _releaseOnClose;
    private HeartBeat? _heartBeat;

    /// <summary>Completes when no lock request for a key of <see cref="_requested"/> is in flight.</summary>
    private Task _answered = Task.CompletedTask;

    /// <summary>Completes when the locks of the last failed statement are free.</summary>
    private Task _released = Task.CompletedTask;

    private readonly List<ByteString> _order = [];

    /// <summary>The first keys that <see cref="TakeAsync"/> was asked for, in that order.</summary>
    public List<ByteString> Order
    {
        get
        {
            lock (_gate)
                return [.. _order];
        }
    }

    /// <summary>Takes all of the locks, or none.</summary>
    /// <param name="wanted">The keys to lock, without those that the transaction has locked already.</param>
    /// <inheritdoc cref="PessimisticLockCall" path="/param"/>
    /// <returns>The lock of each key, in the order of the keys.</returns>
    /// <exception cref="OperationCanceledException">
    /// The token was cancelled, or all locks have been released.
    /// </exception>
    public async Task<AcquiredLock[]> TakeAsync(
        IReadOnlyList<KeyToLock> wanted,
        ByteString primary,
        ulong readTs,
        TimeSpan? wait,
        CancellationToken cancellation
    )
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation, _end.Token);
        var operation = new CallDescription("locking", Count: wanted.Count);
        var call = context.Start(operation, RetrySafety.Lock, stop.Token, wait + context.Options.CallTimeout);
        await call.WaitAsync(_released).ConfigureAwait(false);
        var keys = wanted.Select(one => one.Key);
        lock (_gate)
            _order.AddRange(keys.Take(RetryPolicy.MaxReservedKeys - _order.Count));
        var answered = Request(keys, primary);
        var locking = RunAsync();
        try
        {
            await call.WaitAsync(locking).ConfigureAwait(false);
            return await locking.ConfigureAwait(false);
        }
        catch
        {
            Release(keys);
            throw;
        }

        async Task<AcquiredLock[]> RunAsync()
        {
            try
            {
                return await new PessimisticLockCall(
                    context,
                    call,
                    startTs,
                    readTs,
                    primary,
                    wanted,
                    wait,
                    loadsValues,
                    onWait
                )
                    .RunAsync()
                    .ConfigureAwait(false);
            }
            finally
            {
                answered.SetResult();
            }
        }
    }

    /// <summary>
    /// Locks all keys of an optimistic transaction that has reserved some, with the checks of an optimistic prewrite. A
    /// prewrite would compare them with the start timestamp, which is older than the snapshot. A failure releases all
    /// locks.
    /// </summary>
    public async Task TakeForCommitAsync(WriteBuffer writes, Snapshot snapshot, Call call)
    {
        try
        {
            var readTs = await snapshot.EnsureTimestampAsync(call).ConfigureAwait(false);
            foreach (var chunk in writes.Keys.Chunk(RetryPolicy.MaxReservedKeys))
            {
                var wanted = Array.ConvertAll(chunk, own => new KeyToLock(own.RequestKey, MustBeUnchanged: true));
                var locks = await TakeAsync(wanted, writes.Primary!, readTs, wait: null, call.Cancellation)
                    .ConfigureAwait(false);
                foreach (var (own, taken) in chunk.Zip(locks))
                {
                    if (own.Op is Op.Insert or Op.CheckNotExists && taken.Value is not null)
                        throw KeyErrorConverter.Exists(own.RequestKey, context.Keys);
                    own.Taken = taken;
                }
            }
        }
        catch (Exception e)
        {
            ReleaseAll();
            if (e is OperationCanceledException)
                throw Interrupted(call.Cancellation);
            throw;
        }
    }

    /// <summary>Returns the error for a cancelled lock request of a transaction that was not rolled back.</summary>
    public static Exception Interrupted(CancellationToken cancellation) =>
        cancellation.IsCancellationRequested
            ? new OperationCanceledException(cancellation)
            : new ObjectDisposedException(null, "locking failed: the client is closed");

    /// <summary>Takes the locks that a store chooses. If that fails, they are released in the background.</summary>
    /// <param name="check">Throws if the transaction cannot have these keys.</param>
    /// <inheritdoc cref="TakeAsync" path="/exception"/>
    public async Task<LockedPage> TakeAvailableAsync(
        LockAvailableCall search,
        Action<List<ByteString>> check,
        CancellationToken cancellation
    )
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation, _end.Token, context.Closing);
        var call = context.Start("locking available keys", RetrySafety.Lock, stop.Token);
        await call.WaitAsync(_released).ConfigureAwait(false);
        var locking = search.RunAsync(call, RecoverAsync);
        try
        {
            await call.WaitAsync(locking).ConfigureAwait(false);
            var page = await locking.ConfigureAwait(false);
            var keys = page.Pairs.Select(pair => pair.Key).ToList();
            check(keys);
            // If the transaction has another primary key, its heartbeats are already running.
            if (keys.Count > 0)
                Request(keys, primary: keys[0]).SetResult();
            return page;
        }
        catch
        {
            context.Background.Run(() => _released = AbandonAsync());
            throw;
        }

        Task RecoverAsync(ReadRange range)
        {
            lock (_gate)
                _failedRanges.Add(range);
            return ReleaseStraysAsync(range);
        }

        async Task AbandonAsync()
        {
            await ((Task)locking).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (search.Requested is { } range)
                await RecoverAsync(range).ConfigureAwait(false);
        }
    }

    /// <summary>Releases all locks in the background, and lets no call take another one.</summary>
    public void ReleaseAll()
    {
        _end.Cancel();
        Release(_requested);
        Forget();
    }

    /// <summary>Cleans up after a commit or a rollback, which has taken care of the known locks.</summary>
    public void Forget()
    {
        lock (_gate)
        {
            _requested.Clear();
            StopHeartBeat();
            foreach (var range in _failedRanges)
                context.Background.Run(() => ReleaseStraysAsync(range));
            _failedRanges.Clear();
        }
    }

    private void StopHeartBeat()
    {
        _releaseOnClose.Unregister();
        _heartBeat?.Dispose();
        _heartBeat = null;
    }

    /// <summary>Records keys before they are sent to a store.</summary>
    /// <returns>The source of <see cref="_answered"/>.</returns>
    private TaskCompletionSource Request(IEnumerable<ByteString> keys, ByteString primary)
    {
        lock (_gate)
        {
            if (_requested.Count == 0 && !_end.IsCancellationRequested)
                _releaseOnClose = context.Closing.Register(ReleaseAll);
            _end.Token.ThrowIfCancellationRequested();
            _heartBeat ??= new HeartBeat(context, primary, startTs);
            _requested.UnionWith(keys);
            var answered = new TaskCompletionSource();
            _answered = answered.Task;
            return answered;
        }
    }

    private void Release(IEnumerable<ByteString> keys)
    {
        lock (_gate)
        {
            var items = BatchKey.Of(keys.Where(_requested.Contains));
            _requested.ExceptWith(items.Select(item => item.RequestKey));
            if (_requested.Count == 0)
                StopHeartBeat();
            if (items.Count > 0)
                context.Background.Run(() => _released = ReleaseAsync(items, _answered));
            _answered = Task.CompletedTask;
        }
    }

    private async Task ReleaseAsync(IReadOnlyList<BatchKey> items, Task answered)
    {
        if (!answered.IsCompleted)
        {
            // This frees the locks that are taken already, and ends the requests that wait at a store.
            await SendReleaseAsync(items).ConfigureAwait(false);
            await answered.ConfigureAwait(false);
        }

        await SendReleaseAsync(items).ConfigureAwait(false);
    }

    /// <summary>Releases the transaction's pessimistic locks in a range, except those that it knows of.</summary>
    private async Task ReleaseStraysAsync(ReadRange range)
    {
        var call = context.Start("looking for stray locks", RetrySafety.Read, CancellationToken.None);
        var locks = await context.Locks.FindAsync(call, startTs, range.Start, range.End).ConfigureAwait(false);
        lock (_gate)
            locks.RemoveAll(held => held.LockType != Op.PessimisticLock || _requested.Contains(held.Key));
        await SendReleaseAsync(BatchKey.Of(locks.Select(held => held.Key))).ConfigureAwait(false);
    }

    private Task SendReleaseAsync(IReadOnlyList<BatchKey> items) =>
        context.SendAllAsync(
            context.Start("release of locks", RetrySafety.Read, CancellationToken.None),
            items,
            batch => new PessimisticRollbackRequest
            {
                StartVersion = startTs,
                ForUpdateTs = ulong.MaxValue,
                Keys = { batch },
            }
        );
}
