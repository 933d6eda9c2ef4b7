using Google.Protobuf;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Routing;

namespace TiKvActors.Client;

/// <summary>
/// A transaction with snapshot isolation. It reads its own writes and a snapshot, and writes everything or nothing. It fails with a
/// conflict if another transaction has, since the snapshot, written a key that this one writes or locks. Not thread-safe: make one call at
/// a time. Disposing of the transaction without a commit rolls it back.
/// </summary>
public sealed partial class Transaction : IAsyncDisposable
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

    /// <summary>
    /// The timestamp of the snapshot. It also identifies the transaction, for example in errors of other transactions. In
    /// <see cref="TransactionApi.RunAsync{T}"/>, it is 0 until the transaction's first read.
    /// </summary>
    public ulong StartTimestamp => _snapshot.Timestamp;

    /// <summary>The commit timestamp. Null until the transaction is committed, and if it wrote nothing.</summary>
    public ulong? CommitTimestamp { get; private set; }

    /// <summary>
    /// The first key that the transaction has written or locked; null if there is none. The record of this key decides whether the
    /// transaction is committed (<see cref="TransactionApi.FindOutcomeAsync"/>).
    /// </summary>
    public byte[]? PrimaryKey => Primary is { } primary ? _cluster.Keys.ToUserKey(primary).ToArray() : null;

    /// <summary>True until the transaction is committed or rolled back.</summary>
    public bool IsOpen => !_hasEnded;

    /// <summary>True if the transaction is committed, or if that is unknown. It must not be run again then.</summary>
    internal bool MayBeCommitted => _isUndetermined || CommitTimestamp is not null;

    /// <summary>Writes a key, whether it exists or not.</summary>
    /// <exception cref="InvalidRequestException">The key or the entry exceeds its limit.</exception>
    /// <exception cref="TxnTooLargeException">The transaction would exceed the limits in <see cref="TikvClientOptions"/>.</exception>
    /// <exception cref="TxnRetryableException">
    /// Only in pessimistic transactions: the key cannot be locked, and the transaction is rolled back.
    /// </exception>
    public async Task PutAsync(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, CancellationToken cancellation = default)
    {
        var requestKey = await BeforeWriteAsync(key, value.Length, cancellation).ConfigureAwait(false);
        _writes.Put(requestKey, ByteString.CopyFrom(value.Span));
    }

    /// <summary>Deletes a key. An absent key is not an error.</summary>
    /// <inheritdoc cref="PutAsync"/>
    public async Task DeleteAsync(ReadOnlyMemory<byte> key, CancellationToken cancellation = default) =>
        _writes.Delete(await BeforeWriteAsync(key, 0, cancellation).ConfigureAwait(false));

    /// <summary>Writes a key that must be absent. An optimistic transaction checks that when it commits.</summary>
    /// <exception cref="KeyExistsException">The key exists. Either this call or the commit throws this.</exception>
    /// <inheritdoc cref="PutAsync"/>
    public async Task InsertAsync(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, CancellationToken cancellation = default)
    {
        var requestKey = await BeforeWriteAsync(key, value.Length, cancellation).ConfigureAwait(false);
        if (!_writes.TryInsert(requestKey, ByteString.CopyFrom(value.Span)))
            throw new KeyExistsException(
                $"key {KeyText.Brief(key.Span)} already exists: use put to overwrite it, or insert another key", key.ToArray());
    }

    /// <summary>
    /// Commits the transaction: all of its writes happen, or none. The transaction has ended afterwards, even if the commit fails.
    /// </summary>
    /// <exception cref="TxnRetryableException">Nothing was written; run the transaction again.</exception>
    /// <exception cref="KeyExistsException">Nothing was written.</exception>
    /// <exception cref="DeadlineExceededException">Nothing was written.</exception>
    /// <exception cref="UndeterminedException">
    /// It is unknown whether everything was written or nothing. An answer was lost, and the client could not find out the outcome: the
    /// store that knows it is unavailable, or the transaction is so old that garbage collection may have removed its records.
    /// </exception>
    public async Task CommitAsync(CancellationToken cancellation = default)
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
            var call = _cluster.Start(new Operation("starting a commit"), CallKind.Read, cancellation);
            var startTs = await _snapshot.EnsureTimestampAsync(call).ConfigureAwait(false);
            using var locks = _locks;
            var committer = new Committer(_cluster, startTs, isNew ? startTs + 1 : 0, keys, Primary!, locks);
            CommitTimestamp = await committer.RunAsync(cancellation).ConfigureAwait(false);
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
    }

    /// <summary>Rolls the transaction back, unless it has ended. Its locks are released in the background.</summary>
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

    /// <summary>Rolls the transaction back, unless it has ended.</summary>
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

    private async ValueTask<ByteString> BeforeWriteAsync(ReadOnlyMemory<byte> key, int valueBytes, CancellationToken cancellation)
    {
        ThrowIfEnded();
        if (RequestLimits.CheckEntry(key.Span, valueBytes) is { } complaint)
            throw new InvalidRequestException(complaint);
        var requestKey = _cluster.Keys.ToRequestKey(key.Span);
        if (_locks is not null)
            await LockMissingAsync([requestKey], wait: null, latest: false, cancellation).ConfigureAwait(false);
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
