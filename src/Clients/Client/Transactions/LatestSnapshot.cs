using System.Runtime.CompilerServices;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// Takes a new snapshot for each read. The stores' own isolation level RC would be cheaper, but it ignores locks. So it
/// misses a transaction that is committed and whose locks are still being removed. <see cref="LatestGet"/> would
/// not fence a commit whose deadline has passed.
/// </summary>
internal sealed class LatestSnapshot(ITransactionClient transactions, ITikvSerializer serializer) : ISnapshot
{
    public ulong Timestamp => ulong.MaxValue;

    public ITikvSerializer Serializer => serializer;

    public async Task<byte[]?> GetAsync(TikvBytes key, CancellationToken cancellationToken = default)
    {
        using var now = await transactions.SnapshotAsync(cancellationToken).ConfigureAwait(false);
        return await now.GetAsync(key, cancellationToken).ConfigureAwait(false);
    }

    public async Task<IReadOnlyList<byte[]?>> BatchGetAsync(
        IReadOnlyList<TikvBytes> keys,
        CancellationToken cancellationToken = default
    )
    {
        using var now = await transactions.SnapshotAsync(cancellationToken).ConfigureAwait(false);
        return await now.BatchGetAsync(keys, cancellationToken).ConfigureAwait(false);
    }

    public async IAsyncEnumerable<Pair> ScanAsync(
        TikvBytes start,
        TikvBytes end,
        ScanOptions? options = null,
        [EnumeratorCancellation] CancellationToken cancellationToken = default
    )
    {
        using var now = await transactions.SnapshotAsync(cancellationToken).ConfigureAwait(false);
        await foreach (var pair in now.ScanAsync(start, end, options, cancellationToken).ConfigureAwait(false))
            yield return pair;
    }

    public void Dispose() { }
}
