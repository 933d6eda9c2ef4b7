using Google.Protobuf;
using Google.Protobuf.Collections;
using TiKvActors.Client;
using TiKvActors.Protocol;
using Kind = TiKvActors.Protocol.TxnSessionError.Types.Kind;

namespace TiKvActors.Node.Sessions;

/// <summary>
/// Executes the requests of a session, one at a time, with a transaction of the client library. <see cref="End"/> may
/// be called on any thread.
/// </summary>
/// <param name="maxResponseBytes">The largest response that can reach the caller.</param>
internal sealed class SessionTransaction(ITransaction transaction, string name, long maxResponseBytes)
{
    private const int DefaultScanLimit = 256;
    private const int FieldOverheadBytes = 8;

    private readonly CancellationTokenSource _end = new();
    private readonly Lock _gate = new();
    private bool _isBusy;
    private bool _hasEnded;

    /// <summary>Empty until the transaction has a primary key.</summary>
    private volatile ByteString _primaryKey = ByteString.Empty;

    /// <summary>The number of successful requests to put, delete or lock.</summary>
    private uint _writes;

    public bool IsOpen => transaction.IsOpen;

    /// <summary>
    /// Rolls back the transaction as soon as no request is being executed. A commit that is already running is
    /// completed.
    /// </summary>
    public void End()
    {
        lock (_gate)
        {
            _hasEnded = true;
            if (!_isBusy)
                transaction.RollBack();
        }

        _end.Cancel();
    }

    /// <returns>The response; it contains an error if the request failed.</returns>
    public async Task<ITxnSessionResponse> ExecuteAsync(ITxnSessionRequest request)
    {
        lock (_gate)
            _isBusy = true;
        var response = request.NewResponse();
        try
        {
            await ExecuteAsync(request, response).ConfigureAwait(false);
            // Other requests can't be split into smaller ones, and a commit that has succeeded must be reported as
            // such.
            var size = request is TxnGetRequest or TxnScanRequest or TxnLockRequest ? response.CalculateSize() : 0;
            if (size > maxResponseBytes)
            {
                response = request.NewResponse();
                response.Error = SessionErrors.Of(
                    Kind.Invalid,
                    $"the response has {size} bytes, the caller accepts {maxResponseBytes}: "
                        + "request fewer keys, or set max_response_bytes in TxnBeginRequest"
                );
            }
            else if (request is TxnPutRequest or TxnDeleteRequest or TxnLockRequest)
            {
                _writes++;
            }
        }
        catch (Exception e) when (e is TikvException or ObjectDisposedException)
        {
            response.Error = SessionErrors.Of(e);
        }
        catch (OperationCanceledException) when (_end.IsCancellationRequested)
        {
            response.Error = SessionErrors.Of(Kind.Aborted, $"session {name} has ended: begin a new transaction");
        }
        finally
        {
            if (transaction.PrimaryKey is { } primary)
                _primaryKey = ByteString.CopyFrom(primary);
            lock (_gate)
            {
                _isBusy = false;
                if (_hasEnded)
                    transaction.RollBack();
            }
        }

        return Fill(response);
    }

    /// <summary>Sets the fields that all responses have in common. Thread-safe.</summary>
    public ITxnSessionResponse Fill(ITxnSessionResponse response)
    {
        response.Session = name;
        response.StartTimestamp = transaction.StartTimestamp;
        response.PrimaryKey = _primaryKey;
        return response;
    }

    private async Task ExecuteAsync(ITxnSessionRequest request, ITxnSessionResponse response)
    {
        switch (request, response)
        {
            case (TxnBeginRequest, _):
                break;
            case (TxnGetRequest get, TxnGetResponse found):
                Fill(
                    found.Values,
                    get.Keys,
                    await transaction.BatchGetAsync(KeysOf(get.Keys), _end.Token).ConfigureAwait(false)
                );
                break;
            case (TxnScanRequest scan, TxnScanResponse page):
                await ScanAsync(scan, page).ConfigureAwait(false);
                break;
            case (TxnLockRequest keys, TxnLockResponse locked):
                TimeSpan? wait =
                    keys.WaitTimeout == 0
                        ? null
                        : TimeSpan.FromMilliseconds(Math.Clamp(keys.WaitTimeout, 0, int.MaxValue));
                Fill(
                    locked.Values,
                    keys.Keys,
                    await transaction.LockAsync(KeysOf(keys.Keys), wait, _end.Token).ConfigureAwait(false)
                );
                break;
            case (TxnPutRequest put, _):
                foreach (var pair in put.Values)
                {
                    var write = put.Insert
                        ? transaction.InsertAsync(pair.Key.Memory, pair.Value.Memory, _end.Token)
                        : transaction.PutAsync(pair.Key.Memory, pair.Value.Memory, _end.Token);
                    await write.ConfigureAwait(false);
                }
                break;
            case (TxnDeleteRequest delete, _):
                foreach (var key in delete.Keys)
                    await transaction.DeleteAsync(key.Memory, _end.Token).ConfigureAwait(false);
                break;
            case (TxnCommitRequest commit, TxnCommitResponse committed):
                if (commit.Writes != _writes)
                    throw new TxnRetryableException(
                        $"the commit says that there were {commit.Writes} put, delete and lock requests, "
                            + $"but the session has executed {_writes}: "
                            + "a request was lost, or the caller miscounted; the transaction is rolled back"
                    );
                await transaction.CommitAsync(CancellationToken.None).ConfigureAwait(false);
                committed.CommitTimestamp = transaction.CommitTimestamp ?? 0;
                break;
            case (TxnRollbackRequest, _):
                transaction.RollBack();
                break;
            default:
                throw new InvalidRequestException($"sessions do not support {request.Descriptor.Name}");
        }
    }

    private async Task ScanAsync(TxnScanRequest scan, TxnScanResponse page)
    {
        var limit = scan.Limit == 0 ? DefaultScanLimit : (int)Math.Min(scan.Limit, int.MaxValue - 1);
        // Ask for one pair more than the limit, to learn whether the scan has to continue.
        var options = new ScanOptions
        {
            Limit = limit + 1,
            Reverse = scan.Reverse,
            KeysOnly = scan.KeyOnly,
        };
        var size = 0L;
        await foreach (
            var (key, value) in transaction
                .ScanAsync(scan.StartKey.Memory, scan.EndKey.Memory, options, _end.Token)
                .ConfigureAwait(false)
        )
        {
            var found = new TxnValue
            {
                Key = UnsafeByteOperations.UnsafeWrap(key),
                Value = UnsafeByteOperations.UnsafeWrap(value),
            };
            // Leave room for the rest of the response: the key with which to continue, and the primary key.
            size += found.CalculateSize() + FieldOverheadBytes;
            if (
                page.Values.Count > 0
                && (page.Values.Count == limit || size + 2 * RequestLimits.MaxKeyBytes > maxResponseBytes)
            )
            {
                page.ResumeKey = scan.Reverse ? page.Values[^1].Key : found.Key;
                return;
            }

            page.Values.Add(found);
        }
    }

    private static List<TikvBytes> KeysOf(IEnumerable<ByteString> keys) => [.. keys.Select(key => key.Memory)];

    private static void Fill(
        RepeatedField<TxnValue> values,
        IEnumerable<ByteString> keys,
        IEnumerable<byte[]?> found
    ) => values.Add(keys.Zip(found, (key, value) => new TxnValue
                {
                    Key = key,
                    Value = value is null ? ByteString.Empty : UnsafeByteOperations.UnsafeWrap(value),
                    NotFound = value is null,
                }));
}
