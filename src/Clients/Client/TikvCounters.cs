using TiKvActors.Client.Transactions;

namespace TiKvActors.Client;

/// <summary>
/// Counters that many transactions change at the same time. A counter is the sum of up to 1,024 keys, which begin with
/// its own key, and each addition changes a random one of them. So additions seldom conflict, and a read costs a scan.
/// </summary>
public static class TikvCounters
{
    private const int Shards = 1024;

    /// <summary>Follows the counter's key. If that is a tuple, the keys of the shards are tuples, too.</summary>
    private static readonly TupleKey _suffix = new("#counter");

    /// <summary>
    /// Adds to a counter, if the transaction commits. Like a read and a write of one key, so await it before the next
    /// call.
    /// </summary>
    /// <param name="amount">May be negative.</param>
    /// <exception cref="InvalidRequestException">The key is too long.</exception>
    /// <exception cref="OverflowException">The counter is far outside the range of a <see cref="long"/>.</exception>
    public static Task AddToCounterAsync(
        this ITransaction transaction,
        TikvBytes counter,
        long amount = 1,
        CancellationToken cancellationToken = default
    ) => StoredNumber.AddAsync(transaction, KeyOf(counter, Random.Shared.Next(Shards)), amount, cancellationToken);

    /// <summary>
    /// Returns the exact value of a counter in a snapshot or transaction; 0 if nothing was added. A serializable
    /// transaction that reads a counter and writes anything conflicts with every addition.
    /// </summary>
    /// <exception cref="InvalidRequestException">The key is too long, or the reader is one of raw keys.</exception>
    /// <exception cref="OverflowException">The counter is outside the range of a <see cref="long"/>.</exception>
    public static async Task<long> GetCounterAsync(
        this IKeyReader reader,
        TikvBytes counter,
        CancellationToken cancellationToken = default
    )
    {
        if (reader is IRawClient)
            throw new InvalidRequestException("counters are transactional keys: read them from a snapshot");
        var shards = reader.ScanAsync(KeyOf(counter, 0), KeyOf(counter, Shards), null, cancellationToken);
        Int128 sum = 0;
        await foreach (var (key, value) in shards.ConfigureAwait(false))
            sum += StoredNumber.Parse(key, value);
        return checked((long)sum);
    }

    private static byte[] KeyOf(TikvBytes counter, int shard)
    {
        TikvBytes suffix = _suffix.Append(shard);
        return [.. counter.Span, .. suffix.Span];
    }
}
