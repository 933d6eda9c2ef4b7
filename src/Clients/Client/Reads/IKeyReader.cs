namespace TiKvActors.Client;

/// <summary>
/// The reads that raw keys, transactions and snapshots have in common. <see cref="TikvExtensions"/> adds reads of
/// strings, objects and prefixes.
/// </summary>
public interface IKeyReader
{
    /// <summary>
    /// Converts the values of the calls that take or return objects (<see cref="TikvClientOptions.Serializer"/>).
    /// </summary>
    ITikvSerializer Serializer => JsonTikvSerializer.Default;

    /// <summary>Reads a key's value.</summary>
    /// <returns>Null if the key is absent.</returns>
    /// <exception cref="InvalidRequestException">The key is empty or too long.</exception>
    Task<byte[]?> GetAsync(TikvBytes key, CancellationToken cancellationToken = default);

    /// <summary>Reads the values of several keys.</summary>
    /// <returns>The value of each key, in the order of the keys; null for absent keys.</returns>
    /// <exception cref="InvalidRequestException">A key is empty or too long.</exception>
    Task<IReadOnlyList<byte[]?>> BatchGetAsync(
        IReadOnlyList<TikvBytes> keys,
        CancellationToken cancellationToken = default
    );

    /// <summary>
    /// Returns the pairs in [start, end) in key order. An empty bound means no limit. The client loads page after page
    /// while the caller enumerates, and the call timeout applies to each page. A scan of raw keys may or may not
    /// include concurrent writes.
    /// </summary>
    /// <exception cref="InvalidRequestException">
    /// The range is inverted, a bound is too long, or the limit is not positive.
    /// </exception>
    IAsyncEnumerable<Pair> ScanAsync(
        TikvBytes start,
        TikvBytes end,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    );

    /// <summary>
    /// Returns the number of pairs that a scan of the range would return. The stores count transactional keys, in
    /// several regions at a time unless there is a limit. Raw keys, and those of TiKV, are scanned. The time grows with
    /// the number of keys, and the call timeout applies to each step.
    /// </summary>
    /// <param name="limit">The number at which the count stops; null for none.</param>
    /// <inheritdoc cref="ScanAsync" path="/exception"/>
    Task<long> CountAsync(KeyRange range, int? limit = null, CancellationToken cancellationToken = default) =>
        ScanAsync(range.Start, range.End, new ScanOptions { KeysOnly = true, Limit = limit }, cancellationToken)
            .LongCountAsync(cancellationToken)
            .AsTask();
}
