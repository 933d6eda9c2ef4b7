using Google.Protobuf;
using TiKvActors.Client.Transactions;

namespace TiKvActors.Client;

public sealed partial class Transaction
{
    /// <summary>
    /// Reads keys and makes sure that no other transaction changes them before this one commits, like SELECT ... FOR UPDATE in SQL. A
    /// pessimistic transaction locks the keys now and reads their latest values, which may be newer than its snapshot; its later reads
    /// return these values, too. An optimistic transaction reads its snapshot, and its commit fails if one of the keys has changed since.
    /// </summary>
    /// <param name="wait">
    /// How long to wait for the locks of other transactions. 0: not at all. Null: up to <see cref="TikvClientOptions.CallTimeout"/>.
    /// </param>
    /// <returns>The value of each key, in the order of the keys; null for absent keys.</returns>
    /// <exception cref="InvalidRequestException">A key is empty or too long.</exception>
    /// <exception cref="LockTimeoutException">
    /// Another transaction held one of the keys for too long. This call has locked none of them.
    /// </exception>
    /// <exception cref="TxnRetryableException">
    /// The keys could not be locked, for example because of a deadlock. The transaction is rolled back.
    /// </exception>
    public async Task<IReadOnlyList<byte[]?>> LockAsync(
        IReadOnlyList<ReadOnlyMemory<byte>> keys, TimeSpan? wait = null, CancellationToken cancellation = default)
    {
        ThrowIfEnded();
        ArgumentOutOfRangeException.ThrowIfLessThan(wait ?? TimeSpan.Zero, TimeSpan.Zero, nameof(wait));
        var requestKeys = keys.Select(_cluster.RequestKey).ToList();
        if (_locks is not null)
            await LockMissingAsync(requestKeys, wait, latest: true, cancellation).ConfigureAwait(false);
        var values = await BatchGetAsync(keys, cancellation).ConfigureAwait(false);
        foreach (var requestKey in requestKeys)
            _writes.Lock(requestKey);
        return values;
    }

    /// <summary>Reads and locks a single key.</summary>
    /// <returns>The value of the key; null if the key is absent.</returns>
    /// <inheritdoc cref="LockAsync(IReadOnlyList{ReadOnlyMemory{byte}}, TimeSpan?, CancellationToken)"/>
    public async Task<byte[]?> LockAsync(ReadOnlyMemory<byte> key, TimeSpan? wait = null, CancellationToken cancellation = default) =>
        (await LockAsync([key], wait, cancellation).ConfigureAwait(false))[0];

    private async Task LockMissingAsync(IEnumerable<ByteString> requestKeys, TimeSpan? wait, bool latest, CancellationToken cancellation)
    {
        var missing = requestKeys.Distinct().Where(key => _writes.Find(key) is not { IsLocked: true }).ToList();
        _writes.CheckCapacity(missing);
        if (missing.Count == 0)
            return;
        foreach (var (requestKey, held) in missing.Zip(await TakeAsync(missing, wait, latest, cancellation).ConfigureAwait(false)))
        {
            var own = _writes.Lock(requestKey);
            (own.IsLocked, own.LockedValue, own.ForcedAt) = (true, held.Value, held.ForcedAt);
        }
    }

    private async Task<TakenLock[]> TakeAsync(
        List<ByteString> missing, TimeSpan? wait, bool latest, CancellationToken cancellation)
    {
        try
        {
            return await _locks!.TakeAsync(missing, wait, latest, cancellation).ConfigureAwait(false);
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
