using System.Text;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client;

/// <summary>
/// Reads and writes strings, objects and prefixes. Each method makes one call of the interface that it extends, and
/// fails like that call. So it also works with a fake.
/// </summary>
public static class TikvExtensions
{
    /// <summary>Reads the value of a key as UTF-8 text. Bytes that are not UTF-8 become U+FFFD.</summary>
    /// <returns>Null if the key is absent.</returns>
    public static Task<string?> GetStringAsync(
        this IKeyReader reader,
        TikvBytes key,
        CancellationToken cancellationToken = default
    ) =>
        reader is RawClient raw
            ? raw.GetAsync(key, static value => Encoding.UTF8.GetString(value.Span), cancellationToken)
            : GetAndDecodeAsync(reader, key, cancellationToken);

    /// <summary>Reads the value of a key as an object (<see cref="IKeyReader.Serializer"/>).</summary>
    /// <returns>
    /// The default of the type if the key is absent: null for a class or <c>long?</c>, and 0 for <c>long</c>.
    /// </returns>
    public static async Task<T?> GetObjectAsync<T>(
        this IKeyReader reader,
        TikvBytes key,
        CancellationToken cancellationToken = default
    ) =>
        await reader.GetAsync(key, cancellationToken).ConfigureAwait(false) is { } value
            ? reader.Serializer.Deserialize<T>(value)
            : default;

    /// <inheritdoc cref="IKeyReader.BatchGetAsync"/>
    public static Task<IReadOnlyList<byte[]?>> BatchGetAsync(
        this IKeyReader reader,
        IEnumerable<string> keys,
        CancellationToken cancellationToken = default
    ) => reader.BatchGetAsync([.. keys ?? throw new ArgumentNullException(nameof(keys))], cancellationToken);

    /// <summary>
    /// Returns the pairs whose keys begin with a prefix, in key order. An empty prefix selects all keys.
    /// </summary>
    public static IAsyncEnumerable<Pair> ScanPrefixAsync(
        this IKeyReader reader,
        TikvBytes prefix,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    ) => reader.ScanAsync(prefix, KeyRanges.EndOfPrefix(prefix.Span), options, cancellationToken);

    /// <summary>Returns the keys that begin with a prefix, in key order, each with its value as an object.</summary>
    /// <exception cref="InvalidRequestException">The options ask for keys only.</exception>
    public static IAsyncEnumerable<KeyValuePair<TikvBytes, T?>> ScanObjectsAsync<T>(
        this IKeyReader reader,
        TikvBytes prefix,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    ) =>
        options is { KeysOnly: true }
            ? throw new InvalidRequestException("a scan with KeysOnly returns no objects: use ScanPrefixAsync")
            : reader
                .ScanPrefixAsync(prefix, options, cancellationToken)
                .Select(pair => new KeyValuePair<TikvBytes, T?>(
                    pair.Key,
                    reader.Serializer.Deserialize<T>(pair.Value)
                ));

    /// <summary>Writes an object as the value of a raw key (<see cref="IKeyReader.Serializer"/>).</summary>
    /// <param name="ttl">The time to live, rounded up to whole seconds. Null: the key does not expire.</param>
    public static Task PutObjectAsync<T>(
        this IRawClient raw,
        TikvBytes key,
        T value,
        TimeSpan? ttl = null,
        CancellationToken cancellationToken = default
    ) => raw.PutAsync(key, raw.Serializer.Serialize(value), ttl, cancellationToken);

    /// <inheritdoc cref="IRawClient.CompareAndSwapAsync"/>
    public static Task<RawCasResult> CompareAndSwapAsync(
        this IRawClient raw,
        TikvBytes key,
        string? expected,
        TikvBytes value,
        TimeSpan? ttl = null,
        CancellationToken cancellationToken = default
    ) =>
        raw.CompareAndSwapAsync(
            key,
            expected is null ? null : ((TikvBytes)expected).ToArray(),
            value,
            ttl,
            cancellationToken
        );

    /// <inheritdoc cref="IRawClient.BatchDeleteAsync"/>
    public static Task BatchDeleteAsync(
        this IRawClient raw,
        IEnumerable<string> keys,
        CancellationToken cancellationToken = default
    ) => raw.BatchDeleteAsync([.. keys ?? throw new ArgumentNullException(nameof(keys))], cancellationToken);

    /// <summary>Deletes all raw keys that begin with a prefix. The call is not atomic.</summary>
    /// <exception cref="InvalidRequestException">The prefix is empty.</exception>
    public static Task DeletePrefixAsync(
        this IRawClient raw,
        TikvBytes prefix,
        CancellationToken cancellationToken = default
    ) =>
        prefix.IsEmpty
            ? throw new InvalidRequestException(
                "an empty prefix would delete all keys: if you want that, use DeleteRangeAsync"
            )
            : raw.DeleteRangeAsync(prefix, KeyRanges.EndOfPrefix(prefix.Span), cancellationToken);

    /// <summary>
    /// Writes an object as the value of a key, whether the key exists or not (<see cref="IKeyReader.Serializer"/>).
    /// </summary>
    public static Task PutObjectAsync<T>(
        this ITransaction transaction,
        TikvBytes key,
        T value,
        CancellationToken cancellationToken = default
    ) => transaction.PutAsync(key, transaction.Serializer.Serialize(value), cancellationToken);

    /// <summary>
    /// Writes an object as the value of a key that must be absent (<see cref="IKeyReader.Serializer"/>).
    /// </summary>
    /// <exception cref="KeyExistsException">The key exists. Either this call or the commit throws this.</exception>
    public static Task InsertObjectAsync<T>(
        this ITransaction transaction,
        TikvBytes key,
        T value,
        CancellationToken cancellationToken = default
    ) => transaction.InsertAsync(key, transaction.Serializer.Serialize(value), cancellationToken);

    /// <summary>
    /// Returns the outcome of an undetermined commit. The answer is final. A failed call may be repeated.
    /// </summary>
    /// <param name="transactions">The client that has run the transaction, or another one of the same keyspace.</param>
    /// <returns>The commit timestamp. Null: the transaction had no effect and never will.</returns>
    public static Task<ulong?> FindOutcomeAsync(
        this ITransactionClient transactions,
        CommitUndeterminedException commit,
        CancellationToken cancellationToken = default
    ) => transactions.FindOutcomeAsync(commit.StartTimestamp, commit.PrimaryKey, cancellationToken);

    private static async Task<string?> GetAndDecodeAsync(
        IKeyReader reader,
        TikvBytes key,
        CancellationToken cancellationToken
    ) =>
        await reader.GetAsync(key, cancellationToken).ConfigureAwait(false) is { } value
            ? Encoding.UTF8.GetString(value)
            : null;
}
