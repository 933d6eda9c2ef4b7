using Google.Protobuf;
using TiKvActors.Client.Transactions;

namespace TiKvActors.Client;

internal sealed partial class Transaction
{
    public async Task<IReadOnlyList<byte[]?>> LockAsync(
        IReadOnlyList<TikvBytes> keys, TimeSpan? wait = null, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(keys);
        ThrowIfEnded();
        ArgumentOutOfRangeException.ThrowIfLessThan(wait ?? TimeSpan.Zero, TimeSpan.Zero, nameof(wait));
        var requestKeys = keys.Select(_cluster.RequestKey).ToList();
        if (_locks is not null)
            await LockMissingAsync(requestKeys, wait, latest: true, cancellationToken).ConfigureAwait(false);
        var values = await BatchGetAsync(keys, cancellationToken).ConfigureAwait(false);
        foreach (var requestKey in requestKeys)
            _writes.Lock(requestKey);
        return values;
    }

    public async Task<byte[]?> LockAsync(TikvBytes key, TimeSpan? wait = null, CancellationToken cancellationToken = default) =>
        (await LockAsync([key], wait, cancellationToken).ConfigureAwait(false))[0];

    private async Task LockMissingAsync(
        IEnumerable<ByteString> requestKeys, TimeSpan? wait, bool latest, CancellationToken cancellationToken)
    {
        var missing = requestKeys.Distinct().Where(key => _writes.Find(key) is not { IsLocked: true }).ToList();
        _writes.CheckCapacity(missing);
        if (missing.Count == 0)
            return;
        foreach (var (requestKey, held) in missing.Zip(await TakeAsync(missing, wait, latest, cancellationToken).ConfigureAwait(false)))
        {
            var own = _writes.Lock(requestKey);
            (own.IsLocked, own.LockedValue, own.ForcedAt) = (true, held.Value, held.ForcedAt);
        }
    }

    private async Task<TakenLock[]> TakeAsync(
        List<ByteString> missing, TimeSpan? wait, bool latest, CancellationToken cancellationToken)
    {
        try
        {
            return await _cluster.Telemetry.ObserveAsync(
                "txn.lock", () => _locks!.TakeAsync(missing, wait, latest, cancellationToken), missing.Count).ConfigureAwait(false);
        }
        catch (TxnRetryableException e)
        {
            // A commit would now write only a part of the transaction. The rollback also lets other transactions have the locks.
            _failure = e;
            RollBack();
            throw;
        }
    }
}
