namespace TiKvActors.Client;

/// <summary>
/// Reads and writes raw keys, each one independently, without transactions. Raw keys are separate from the keys of
/// <see cref="ITransactionClient"/>: neither sees what the other writes. <see cref="TikvClient"/> describes timeouts
/// and errors. A write whose response is lost is never sent again, because that could undo a newer one. Thread-safe.
/// </summary>
public interface IRawClient : IKeyReader
{
    /// <summary>Writes a key, whether it exists or not.</summary>
    /// <param name="ttl">The TTL, rounded up to whole seconds. Null: the key does not expire.</param>
    /// <exception cref="InvalidRequestException">The key, the entry or the TTL exceeds its limit.</exception>
    /// <exception cref="UndeterminedException">The response was lost: the write may have happened or not.</exception>
    Task PutAsync(TikvBytes key, TikvBytes value, TimeSpan? ttl = null, CancellationToken cancellationToken = default);

    /// <summary>Deletes a key. An absent key is not an error.</summary>
    /// <exception cref="InvalidRequestException">The key is empty or too long.</exception>
    /// <exception cref="UndeterminedException">The response was lost: the write may have happened or not.</exception>
    Task DeleteAsync(TikvBytes key, CancellationToken cancellationToken = default);

    /// <summary>
    /// Writes <paramref name="value"/> if the current value is <paramref name="expected"/>, as one atomic step.
    /// </summary>
    /// <param name="expected">The expected value. Null: the key must be absent.</param>
    /// <param name="ttl">The TTL, rounded up to whole seconds. Null: the key does not expire.</param>
    /// <exception cref="InvalidRequestException">The key, the entry or the TTL exceeds its limit.</exception>
    /// <exception cref="UndeterminedException">The response was lost: the write may have happened or not.</exception>
    Task<RawCasResult> CompareAndSwapAsync(
        TikvBytes key,
        byte[]? expected,
        TikvBytes value,
        TimeSpan? ttl = null,
        CancellationToken cancellationToken = default
    );

    /// <summary>Returns how long a key has left to live.</summary>
    /// <returns>Null if the key is absent.</returns>
    /// <exception cref="InvalidRequestException">The key is empty or too long.</exception>
    Task<RawTtl?> GetTtlAsync(TikvBytes key, CancellationToken cancellationToken = default);

    /// <summary>
    /// Writes several pairs. The call is not atomic: if it fails, some of the pairs may have been written. If several
    /// pairs have the same key, the last one is written.
    /// </summary>
    /// <param name="ttl">
    /// The TTL of the pairs that have none of their own, rounded up to whole seconds. Null: these pairs do not expire.
    /// </param>
    /// <exception cref="InvalidRequestException">
    /// A key, an entry or a TTL exceeds its limit; nothing was written.
    /// </exception>
    /// <exception cref="UndeterminedException">
    /// Responses were lost: the write may have happened for some, all or none of the keys.
    /// </exception>
    Task BatchPutAsync(
        IReadOnlyList<RawKeyValue> pairs,
        TimeSpan? ttl = null,
        CancellationToken cancellationToken = default
    );

    /// <summary>
    /// Deletes several keys. The call is not atomic: if it fails, some of the keys may have been deleted. Absent keys
    /// are not an error.
    /// </summary>
    /// <exception cref="InvalidRequestException">A key is empty or too long; nothing was deleted.</exception>
    /// <exception cref="UndeterminedException">
    /// Responses were lost: the write may have happened for some, all or none of the keys.
    /// </exception>
    Task BatchDeleteAsync(IReadOnlyList<TikvBytes> keys, CancellationToken cancellationToken = default);

    /// <summary>Scans several ranges concurrently.</summary>
    /// <param name="eachLimit">The maximum number of pairs from each range.</param>
    /// <returns>The pairs of each range, in the ranges' order.</returns>
    /// <exception cref="InvalidRequestException">
    /// A range is inverted, a bound too long, or the limit not positive.
    /// </exception>
    Task<IReadOnlyList<IReadOnlyList<Pair>>> BatchScanAsync(
        IReadOnlyList<RawRange> ranges,
        int eachLimit,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    );

    /// <summary>Deletes all keys in [start, end). An empty bound means no limit. The call is not atomic.</summary>
    /// <exception cref="InvalidRequestException">The range is inverted, or a bound is too long.</exception>
    /// <exception cref="UndeterminedException">Responses were lost: some of the keys may have been deleted.</exception>
    Task DeleteRangeAsync(TikvBytes start, TikvBytes end, CancellationToken cancellationToken = default);

    /// <summary>
    /// Computes a checksum of all keys in [start, end) and their values. An empty bound means no limit. The result may
    /// or may not include concurrent writes.
    /// </summary>
    /// <exception cref="InvalidRequestException">The range is inverted, or a bound is too long.</exception>
    Task<RawChecksum> ChecksumAsync(TikvBytes start, TikvBytes end, CancellationToken cancellationToken = default);
}
