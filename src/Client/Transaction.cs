using Google.Protobuf;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Routing;

namespace TiKvActors.Client;

/// <inheritdoc cref="ITransaction"/>
internal sealed partial class Transaction : ITransaction
{
    private readonly TxnCluster _cluster;
    private readonly Snapshot _snapshot;
    private readonly WriteBuffer _writes;
    private readonly PessimisticLocks? _locks;
    private bool _hasEnded;
    private bool _isUndetermined;
    private TxnRetryableException? _failure;

    /// <param name="startTimestamp">
    /// The timestamp of the snapshot. 0: the first read or the commit determines it; not allowed for pessimistic transactions.
    /// </param>
    internal Transaction(TxnCluster cluster, ulong startTimestamp, bool pessimistic)
    {
        _cluster = cluster;
        _snapshot = new Snapshot(cluster, startTimestamp);
        _writes = new WriteBuffer(cluster.Options);
        _locks = pessimistic ? new PessimisticLocks(cluster, startTimestamp) : null;
        if (startTimestamp != 0)
            cluster.SafePoints.Hold(startTimestamp);
    }

    public ulong StartTimestamp => _snapshot.Timestamp;

    public ulong? CommitTimestamp { get; private set; }

    public byte[]? PrimaryKey => Primary is { } primary ? _cluster.Keys.ToUserKey(primary).ToArray() : null;

    public ITikvSerializer Serializer => _cluster.Options.Serializer;

    public bool IsOpen => !_hasEnded;

    /// <summary>True if the transaction is committed, or if that is unknown. It must not be run again then.</summary>
    internal bool MayBeCommitted => _isUndetermined || CommitTimestamp is not null;

    public async Task PutAsync(TikvBytes key, TikvBytes value, CancellationToken cancellationToken = default)
    {
        var requestKey = await BeforeWriteAsync(key, value.Length, cancellationToken).ConfigureAwait(false);
        _writes.Put(requestKey, ByteString.CopyFrom(value.Span));
    }

    public async Task DeleteAsync(TikvBytes key, CancellationToken cancellationToken = default) =>
        _writes.Delete(await BeforeWriteAsync(key, 0, cancellationToken).ConfigureAwait(false));

    public async Task InsertAsync(TikvBytes key, TikvBytes value, CancellationToken cancellationToken = default)
    {
        var requestKey = await BeforeWriteAsync(key, value.Length, cancellationToken).ConfigureAwait(false);
        if (!_writes.TryInsert(requestKey, ByteString.CopyFrom(value.Span)))
            throw new KeyExistsException(
                $"key {KeyText.Brief(key.Span)} already exists: use put to overwrite it, or insert another key", key.ToArray());
    }

    public Task CommitAsync(CancellationToken cancellationToken = default) => CommitBeforeAsync(ulong.MaxValue, cancellationToken);

    public Task CommitBeforeAsync(ulong deadline, CancellationToken cancellationToken = default) =>
        _cluster.Telemetry.ObserveAsync("txn.commit", async () =>
        {
            ThrowIfEnded();
            List<BufferedKey> keys = [.. _writes.Keys];
            if (!keys.Exists(own => own.IsWritten))
            {
                RollBack();
                return;
            }

            _hasEnded = true;
            try
            {
                var isNew = StartTimestamp == 0;
                var call = _cluster.Start(new Operation("starting a commit"), CallKind.Read, cancellationToken);
                var startTs = await _snapshot.EnsureTimestampAsync(call).ConfigureAwait(false);
                using var locks = _locks;
                var committer = new Committer(_cluster, startTs, isNew ? startTs + 1 : 0, keys, Primary!, locks) { Deadline = deadline };
                CommitTimestamp = await committer.RunAsync(cancellationToken).ConfigureAwait(false);
            }
            catch (Exception e) when (e is UndeterminedException or OperationCanceledException { InnerException: UndeterminedException })
            {
                _isUndetermined = true;
                throw;
            }
            finally
            {
                Release();
            }
        });

    public void RollBack()
    {
        if (_hasEnded)
            return;
        _hasEnded = true;
        _locks?.Dispose();
        if (_locks?.Primary is not null)
            _locks.Release([.. _writes.Keys.Select(own => own.RequestKey)], _locks.ForUpdateTs);
        Release();
    }

    public void Dispose() => RollBack();

    public ValueTask DisposeAsync()
    {
        RollBack();
        return default;
    }

    /// <summary>Lets other transactions of this client go first if they wait for one of this transaction's keys.</summary>
    /// <exception cref="WriteConflictException">Transactions that have already lost a conflict wait to write one of the keys.</exception>
    internal void YieldToWaitingTransactions()
    {
        // A pessimistic transaction has already locked its keys, so it does not have to give way.
        if (_locks is not null || _cluster.Conflicts.Find(_writes.Keys.Select(own => own.RequestKey)) is not { } contested)
            return;
        var key = _cluster.Keys.ToUserKey(contested).ToArray();
        throw new WriteConflictException(
            $"other transactions are already waiting to write key {KeyText.Brief(key)}: run this transaction again", key, 0);
    }

    private ByteString? Primary => _locks?.Primary ?? _writes.Primary;

    private void Release()
    {
        // Free the memory of the writes: an application that keeps an ended transaction only needs its outcome.
        _writes.Clear();
        _snapshot.Dispose();
        _cluster.SafePoints.Release(StartTimestamp);
    }

    private async ValueTask<ByteString> BeforeWriteAsync(TikvBytes key, int valueBytes, CancellationToken cancellationToken)
    {
        ThrowIfEnded();
        if (RequestLimits.CheckEntry(key.Span, valueBytes) is { } complaint)
            throw new InvalidRequestException(complaint);
        var requestKey = _cluster.Keys.ToRequestKey(key.Span);
        if (_locks is not null)
            await LockMissingAsync([requestKey], wait: null, latest: false, cancellationToken).ConfigureAwait(false);
        return requestKey;
    }

    /// <exception cref="TxnRetryableException">
    /// The error that rolled the transaction back before its commit. It is thrown again, because an application that has caught it must not
    /// believe that the transaction was committed.
    /// </exception>
    internal void ThrowIfFailed()
    {
        if (_failure is not null)
            throw _failure;
    }

    private void ThrowIfEnded()
    {
        ThrowIfFailed();
        if (_hasEnded)
            throw new InvalidOperationException($"transaction {StartTimestamp} has ended: begin a new one");
    }
}
