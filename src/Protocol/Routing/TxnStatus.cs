using Google.Protobuf;

namespace TiKvActors.Protocol.Routing;

internal enum TxnState
{
    /// <summary>The transaction is not decided.</summary>
    Open,

    /// <summary>
    /// The transaction is not decided. If it commits, its commit timestamp will be greater than the timestamp of the
    /// read that asked.
    /// </summary>
    CommitsAfterRead,

    Committed,

    RolledBack,
}

/// <summary>
/// The state of a transaction, according to its primary lock or to the record that has replaced that lock. It applies
/// to all locks of the transaction.
/// </summary>
/// <param name="CommitTs">The commit timestamp; 0 unless the transaction is committed.</param>
/// <param name="IsForStaleLock">
/// True if the state applies only to the lock that was found, because the transaction has another primary key by now.
/// </param>
/// <param name="IsOwn">
/// True if this client has ended the transaction, and so has started to remove its locks.
/// </param>
internal readonly record struct TxnStatus(
    TxnState State,
    ulong CommitTs = 0,
    bool IsForStaleLock = false,
    bool IsOwn = false
)
{
    public static readonly TxnStatus RolledBack = new(TxnState.RolledBack);

    public static TxnStatus Committed(ulong commitTs) => new(TxnState.Committed, commitTs);

    public bool IsDecided => State is TxnState.Committed or TxnState.RolledBack;
}

/// <summary>
/// Caches the outcomes of recently resolved transactions. An outcome never changes. The start timestamp alone is no
/// proof of identity: a client can use that of a transaction in another keyspace, to have its own outcome applied
/// there. Thread-safe.
/// </summary>
internal sealed class TxnStatusCache
{
    private const int Capacity = 2048;

    private readonly Lock _lock = new();
    private readonly Dictionary<(ulong StartTs, ByteString Primary), TxnStatus> _known = [];
    private readonly Queue<(ulong StartTs, ByteString Primary)> _order = new();

    public TxnStatus? Find(ulong startTs, ByteString primary)
    {
        lock (_lock)
            return _known.TryGetValue((startTs, primary), out var status) ? status : null;
    }

    public void Add(ulong startTs, ByteString primary, TxnStatus status)
    {
        lock (_lock)
        {
            if (!_known.TryAdd((startTs, primary), status))
                return;
            _order.Enqueue((startTs, primary));
            if (_order.Count > Capacity)
                _known.Remove(_order.Dequeue());
        }
    }
}
