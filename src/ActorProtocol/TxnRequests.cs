using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.ActorProtocol;

/// <summary>
/// Builds the requests of one transaction, to be sent to <see cref="TikvActorProtocol.Transactions"/>. It remembers the
/// session's name, and counts the writes for the commit. Not thread-safe: keep it in one actor.
/// </summary>
/// <remarks>
/// Send <see cref="Begin"/> first, pass every response to <see cref="Observe"/>, and send every write that you build
/// exactly once. Otherwise the commit rolls back. Once the session has started, requests need not wait for responses.
/// Transactions use the default keyspace. Keys have 1 to 8,192 bytes, and a key with its value at most 8 MiB. Remoting
/// drops a request that exceeds the application's <c>akka.remote.dot-netty.tcp.maximum-frame-size</c>.
/// </remarks>
public sealed class TxnRequests
{
    private readonly string _id = Guid.NewGuid().ToString("n");
    private string? _session;
    private ulong _startTimestamp;
    private uint _writes;

    /// <summary>The primary key that a response has named.</summary>
    private ByteString? _primaryKey;

    /// <summary>
    /// The first key of the first write, which becomes the primary key. Null if that write may have been refused.
    /// </summary>
    private ByteString? _firstKey;

    /// <summary>
    /// The size of the largest response, in bytes. 0 means 100,000, which fits Akka's default frame. Keep it some
    /// kilobytes below the application's <c>maximum-frame-size</c>. A scan stops at this size, and other reads that
    /// exceed it fail.
    /// </summary>
    public uint MaxResponseBytes { get; init; }

    private string Session =>
        _session
        ?? throw new InvalidOperationException(
            "the transaction has not begun: send Begin(), and pass its response to Observe"
        );

    /// <summary>Builds the request that begins the transaction. It can be sent again if it gets no response.</summary>
    /// <param name="pessimistic">Whether keys are locked when they are written, instead of at the commit.</param>
    /// <param name="placementKey">
    /// A key on whose leader's node the session should run; empty for the node that gets the request.
    /// </param>
    /// <param name="serializable">
    /// Whether the commit also fails if keys or ranges that the transaction has only read have changed. False:
    /// snapshot isolation.
    /// </param>
    /// <exception cref="InvalidOperationException">The transaction has already begun.</exception>
    public TxnBeginRequest Begin(
        bool pessimistic = false,
        RequestBytes placementKey = default,
        bool serializable = true
    ) =>
        _session is null
            ? new()
            {
                Id = _id,
                Pessimistic = pessimistic,
                Serializable = serializable,
                PlacementKey = placementKey.Bytes,
                MaxResponseBytes = MaxResponseBytes,
            }
            : throw new InvalidOperationException(
                "the transaction has already begun: use a new TxnRequests for each transaction"
            );

    /// <summary>Records the session's name, the primary key and any refused locks from a response.</summary>
    /// <returns>
    /// False if the response belongs to another session, such as that of an earlier transaction. It is ignored then.
    /// </returns>
    public bool Observe(ITxnSessionResponse response)
    {
        ArgumentNullException.ThrowIfNull(response);
        if (_session is null)
        {
            // The name of a session ends with its id. A begin can be refused before it has a name.
            if (
                response is not TxnBeginResponse
                || (response.Session.Length > 0 && !response.Session.EndsWith(_id, StringComparison.Ordinal))
            )
                return false;
            if (response.Error is null)
            {
                _session = response.Session;
                _startTimestamp = response.StartTimestamp;
            }
            return true;
        }

        if (response.Session != _session)
            return false;
        if (!response.PrimaryKey.IsEmpty)
            _primaryKey = response.PrimaryKey;
        // The session continues as if a refused lock had not been sent. Any other write that fails aborts it.
        if (response is TxnLockResponse { Error: not null } && _writes > 0)
        {
            _writes--;
            _firstKey = null;
        }
        return true;
    }

    /// <summary>Builds a request that reads keys. The response has one value for each key, in the same order.</summary>
    /// <exception cref="ArgumentException">There are no keys, or one is empty or too long.</exception>
    /// <exception cref="InvalidOperationException">The transaction has not started.</exception>
    public TxnGetRequest Get(params IEnumerable<RequestBytes> keys) =>
        new() { Session = Session, Keys = { ArgumentChecks.Keys(keys) } };

    /// <summary>
    /// Builds a request that reads the first page of a range. See <see cref="ContinueScan"/> for the next one.
    /// </summary>
    /// <inheritdoc cref="RawRequests.Scan" path="/param[@name!='limit']"/>
    /// <param name="pageSize">The maximum number of pairs in one response.</param>
    /// <exception cref="ArgumentException">
    /// A bound is too long, the start is after the end, or the size is not positive.
    /// </exception>
    /// <exception cref="InvalidOperationException">The transaction has not started.</exception>
    public TxnScanRequest Scan(
        RequestBytes start,
        RequestBytes end,
        int pageSize = ArgumentChecks.DefaultLimit,
        bool reverse = false,
        bool keysOnly = false
    )
    {
        ArgumentChecks.Range(start, end);
        return new()
        {
            Session = Session,
            StartKey = start.Bytes,
            EndKey = end.Bytes,
            Limit = ArgumentChecks.Limit(pageSize),
            Reverse = reverse,
            KeyOnly = keysOnly,
        };
    }

    /// <summary>
    /// Builds a request that reads the keys with a prefix. The other parameters are those of <see cref="Scan"/>.
    /// </summary>
    /// <exception cref="ArgumentException">The prefix is too long, or the size is not positive.</exception>
    /// <exception cref="InvalidOperationException">The transaction has not started.</exception>
    public TxnScanRequest ScanPrefix(
        RequestBytes prefix,
        int pageSize = ArgumentChecks.DefaultLimit,
        bool reverse = false,
        bool keysOnly = false
    ) => Scan(prefix, KeyRanges.EndOfPrefix(prefix.Span), pageSize, reverse, keysOnly);

    /// <summary>Builds the request for the next page of a scan.</summary>
    /// <returns>Null if the scan has failed, or has reached the end of its range.</returns>
    /// <exception cref="InvalidOperationException">The transaction has not started.</exception>
    public TxnScanRequest? ContinueScan(TxnScanRequest request, TxnScanResponse response)
    {
        ArgumentNullException.ThrowIfNull(request);
        ArgumentNullException.ThrowIfNull(response);
        if (response.ResumeKey.IsEmpty)
            return null;
        var next = request.Clone();
        next.Session = Session;
        (next.StartKey, next.EndKey) = request.Reverse
            ? (request.StartKey, response.ResumeKey)
            : (response.ResumeKey, request.EndKey);
        return next;
    }

    /// <summary>Builds a request that writes a key, and counts it as a write.</summary>
    /// <exception cref="ArgumentException">The key or the value is outside its limits.</exception>
    /// <exception cref="InvalidOperationException">The transaction has not started.</exception>
    public TxnPutRequest Put(RequestBytes key, RequestBytes value) => Write([(key, value)], insert: false);

    /// <summary>Builds a request that writes several keys, and counts it as a write.</summary>
    /// <exception cref="ArgumentException">There are no pairs, or a key or a value is outside its limits.</exception>
    /// <exception cref="InvalidOperationException">The transaction has not started.</exception>
    public TxnPutRequest Put(params IEnumerable<(RequestBytes Key, RequestBytes Value)> pairs) =>
        Write(pairs, insert: false);

    /// <summary>
    /// Builds a request that writes a new key, and counts it as a write. If the key exists, this request or the commit
    /// fails with <c>AlreadyExists</c>.
    /// </summary>
    /// <inheritdoc cref="Put(RequestBytes, RequestBytes)"/>
    public TxnPutRequest Insert(RequestBytes key, RequestBytes value) => Write([(key, value)], insert: true);

    /// <summary>Builds a request that deletes keys, and counts it as a write.</summary>
    /// <inheritdoc cref="Get"/>
    public TxnDeleteRequest Delete(params IEnumerable<RequestBytes> keys)
    {
        var request = new TxnDeleteRequest { Session = Session, Keys = { ArgumentChecks.Keys(keys) } };
        CountWrite(request.Keys[0]);
        return request;
    }

    /// <summary>
    /// Builds a request that reads keys and keeps other transactions from changing them, like SELECT FOR UPDATE. It
    /// counts as a write, unless <see cref="Observe"/> sees it refused.
    /// </summary>
    /// <param name="wait">
    /// How long to wait for other transactions' locks. Zero: not at all. Null: as long as a call may take.
    /// </param>
    /// <exception cref="ArgumentException">
    /// There are no keys, one is empty or too long, or the time is negative.
    /// </exception>
    /// <exception cref="InvalidOperationException">The transaction has not started.</exception>
    public TxnLockRequest Lock(IEnumerable<RequestBytes> keys, TimeSpan? wait = null)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(wait ?? TimeSpan.Zero, TimeSpan.Zero, nameof(wait));
        var request = new TxnLockRequest
        {
            Session = Session,
            Keys = { ArgumentChecks.Keys(keys) },
            WaitTimeout = wait switch
            {
                null => 0,
                { Ticks: 0 } => -1,
                { } time => (long)Math.Ceiling(time.TotalMilliseconds),
            },
        };
        CountWrite(request.Keys[0]);
        return request;
    }

    /// <summary>
    /// Builds the request that commits all writes that were built. If it gets no response, send <see cref="Outcome"/>.
    /// </summary>
    /// <exception cref="InvalidOperationException">The transaction has not started.</exception>
    public TxnCommitRequest Commit() => new() { Session = Session, Writes = _writes };

    /// <summary>Builds the request that ends the transaction without any effect.</summary>
    /// <exception cref="InvalidOperationException">The transaction has not started.</exception>
    public TxnRollbackRequest Rollback() => new() { Session = Session };

    /// <summary>
    /// Builds a request that only keeps the session open. It rolls back after 10 s without a request
    /// (tikv.txn.owner-lease).
    /// </summary>
    /// <exception cref="InvalidOperationException">The transaction has not started.</exception>
    public TxnKeepAliveRequest KeepAlive() => new() { Session = Session };

    /// <summary>
    /// Builds the request for the outcome of a commit that got no response, or the error <c>Undetermined</c>. The
    /// response is final: a transaction that was not committed by then never will be.
    /// </summary>
    /// <exception cref="InvalidOperationException">
    /// The primary key is unknown: the transaction has no writes, or a lock was refused and no other write was
    /// answered.
    /// </exception>
    public TxnOutcomeRequest Outcome() =>
        new()
        {
            StartTimestamp = _startTimestamp,
            PrimaryKey = _primaryKey
                ?? _firstKey
                ?? throw new InvalidOperationException(
                    _writes == 0
                        ? "the transaction has no writes, so it has no outcome"
                        : "the primary key is unknown: after a refused lock, "
                            + "wait for the response to a write before you commit"
                ),
        };

    private TxnPutRequest Write(IEnumerable<(RequestBytes Key, RequestBytes Value)> pairs, bool insert)
    {
        var request = new TxnPutRequest
        {
            Session = Session,
            Values =
            {
                ArgumentChecks.Pairs(pairs).Select(pair => new TxnValue { Key = pair.Key, Value = pair.Value }),
            },
            Insert = insert,
        };
        CountWrite(request.Values[0].Key);
        return request;
    }

    private void CountWrite(ByteString firstKey)
    {
        _writes++;
        if (_writes == 1)
            _firstKey = firstKey;
    }
}
