using System.Text;
using TiKvActors.Client.Raw;
using TiKvActors.Client.Reads;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client;

/// <summary>
/// Reads and writes strings, objects, ranges and pages. Each method makes one call of the interface that it extends,
/// and fails like that call. So it also works with a fake. A read of objects can also throw an
/// <see cref="UnreadableValueException"/>.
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
    ) => ToObject<T>(reader, key, await reader.GetAsync(key, cancellationToken).ConfigureAwait(false));

    /// <summary>Reads the values of several keys as objects (<see cref="IKeyReader.Serializer"/>).</summary>
    /// <returns>The object of each key, in the order of the keys; the default of the type for absent keys.</returns>
    public static async Task<IReadOnlyList<T?>> BatchGetObjectsAsync<T>(
        this IKeyReader reader,
        IEnumerable<TikvBytes> keys,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(keys);
        var wanted = keys.ToList();
        var values = await reader.BatchGetAsync(wanted, cancellationToken).ConfigureAwait(false);
        // A collection expression would have a class that Akka's serializers can't create.
        return wanted.Zip(values, (key, value) => ToObject<T>(reader, key, value)).ToList();
    }

    /// <summary>Reads the value of a key as an object, and locks the key, like SELECT ... FOR UPDATE in SQL.</summary>
    /// <returns>The default of the type if the key is absent.</returns>
    /// <inheritdoc cref="ITransaction.LockAsync(TikvBytes, TimeSpan?, CancellationToken)"/>
    public static async Task<T?> LockObjectAsync<T>(
        this ITransaction transaction,
        TikvBytes key,
        TimeSpan? wait = null,
        CancellationToken cancellationToken = default
    ) => ToObject<T>(transaction, key, await transaction.LockAsync(key, wait, cancellationToken).ConfigureAwait(false));

    /// <returns>
    /// The locked keys, each with its value as an object, in key order; empty if no key is available.
    /// </returns>
    /// <inheritdoc cref="ITransaction.LockAvailableAsync"/>
    public static async Task<IReadOnlyList<Pair<T>>> LockAvailableObjectsAsync<T>(
        this ITransaction transaction,
        KeyRange range,
        int limit = 1,
        CancellationToken cancellationToken = default
    )
    {
        var pairs = await transaction.LockAvailableAsync(range, limit, cancellationToken).ConfigureAwait(false);
        return pairs.Select(pair => ToObjectPair<T>(transaction, pair)).ToList();
    }

    /// <inheritdoc cref="IKeyReader.BatchGetAsync"/>
    public static Task<IReadOnlyList<byte[]?>> BatchGetAsync(
        this IKeyReader reader,
        IEnumerable<string> keys,
        CancellationToken cancellationToken = default
    ) => reader.BatchGetAsync([.. keys ?? throw new ArgumentNullException(nameof(keys))], cancellationToken);

    /// <summary>Returns the pairs of a range, in key order.</summary>
    public static IAsyncEnumerable<Pair> ScanAsync(
        this IKeyReader reader,
        KeyRange range,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    ) => reader.ScanAsync(range.Start, range.End, options, cancellationToken);

    /// <summary>
    /// Returns the pairs whose keys begin with a prefix, in key order. An empty prefix selects all keys.
    /// </summary>
    public static IAsyncEnumerable<Pair> ScanPrefixAsync(
        this IKeyReader reader,
        TikvBytes prefix,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    ) => reader.ScanAsync(KeyRange.Prefix(prefix), options, cancellationToken);

    /// <summary>Returns the pairs whose keys are longer tuples that begin with a tuple, in key order.</summary>
    public static IAsyncEnumerable<Pair> ScanPrefixAsync(
        this IKeyReader reader,
        TupleKey prefix,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    ) => reader.ScanAsync(KeyRange.Prefix(prefix), options, cancellationToken);

    /// <summary>Returns the keys of a range, in key order, each with its value as an object.</summary>
    /// <exception cref="InvalidRequestException">The options ask for keys only.</exception>
    public static IAsyncEnumerable<Pair<T>> ScanObjectsAsync<T>(
        this IKeyReader reader,
        KeyRange range,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        ThrowIfKeysOnly(options);
        return reader.ScanAsync(range, options, cancellationToken).Select(pair => ToObjectPair<T>(reader, pair));
    }

    /// <summary>Returns the keys that begin with a prefix, in key order, each with its value as an object.</summary>
    /// <exception cref="InvalidRequestException">The options ask for keys only.</exception>
    public static IAsyncEnumerable<Pair<T>> ScanObjectsAsync<T>(
        this IKeyReader reader,
        TikvBytes prefix,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    ) => reader.ScanObjectsAsync<T>(KeyRange.Prefix(prefix), options, cancellationToken);

    /// <summary>Returns the longer tuples that begin with a tuple, in key order, each with its object.</summary>
    /// <exception cref="InvalidRequestException">The options ask for keys only.</exception>
    public static IAsyncEnumerable<Pair<T>> ScanObjectsAsync<T>(
        this IKeyReader reader,
        TupleKey prefix,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    ) => reader.ScanObjectsAsync<T>(KeyRange.Prefix(prefix), options, cancellationToken);

    /// <summary>
    /// Returns a page of a scan. Any reader can continue the scan, at any time. No key is returned twice, and none is
    /// missed that exists all the while.
    /// </summary>
    /// <param name="continuationToken">That of the previous page; null or empty for the first page.</param>
    /// <param name="options">The limit is the size of a page, 100 by default.</param>
    /// <exception cref="InvalidRequestException">
    /// The token is not one of this range and direction, the range is inverted, or the limit is not positive.
    /// </exception>
    public static Task<Page<Pair>> ScanPageAsync(
        this IKeyReader reader,
        KeyRange range,
        string? continuationToken = null,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    ) =>
        ContinuationToken.PageAsync(
            range,
            continuationToken,
            options,
            (rest, more) => reader.ScanAsync(rest, more, cancellationToken),
            pair => pair.Key,
            cancellationToken
        );

    /// <summary>Like <see cref="ScanPageAsync"/>, but returns each key with its value as an object.</summary>
    /// <inheritdoc cref="ScanPageAsync"/>
    public static async Task<Page<Pair<T>>> ScanObjectPageAsync<T>(
        this IKeyReader reader,
        KeyRange range,
        string? continuationToken = null,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        ThrowIfKeysOnly(options);
        var page = await reader
            .ScanPageAsync(range, continuationToken, options, cancellationToken)
            .ConfigureAwait(false);
        return new(page.Items.Select(pair => ToObjectPair<T>(reader, pair)).ToList(), page.ContinuationToken);
    }

    /// <summary>
    /// Returns the exact value of a counter (<see cref="ITransaction.AddToCounterAsync"/>); 0 if nothing was added. A
    /// serializable transaction that reads a counter and writes anything conflicts with every addition, unless it reads
    /// through <see cref="ITransaction.WithoutValidation"/>.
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
        var (start, end) = CounterEncoding.RangeOf(counter);
        Int128 sum = 0;
        await foreach (var (key, value) in reader.ScanAsync(start, end, null, cancellationToken).ConfigureAwait(false))
            sum += CounterEncoding.Parse(key, value);
        return checked((long)sum);
    }

    /// <summary>Deletes the keys of a counter, so that it is 0.</summary>
    public static Task ResetCounterAsync(
        this ITransaction transaction,
        TikvBytes counter,
        CancellationToken cancellationToken = default
    )
    {
        var (start, end) = CounterEncoding.RangeOf(counter);
        return transaction.DeleteRangeAsync(start, end, cancellationToken);
    }

    /// <summary>Writes an object as the value of a raw key (<see cref="IKeyReader.Serializer"/>).</summary>
    /// <param name="ttl">The TTL, rounded up to whole seconds. Null: the key does not expire.</param>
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
    )
    {
        var (start, end) = RangeToDelete(prefix);
        return raw.DeleteRangeAsync(start, end, cancellationToken);
    }

    /// <summary>Deletes all raw keys that are longer tuples and begin with a tuple. The call is not atomic.</summary>
    /// <exception cref="InvalidRequestException">The tuple is empty.</exception>
    public static Task DeletePrefixAsync(
        this IRawClient raw,
        TupleKey prefix,
        CancellationToken cancellationToken = default
    )
    {
        var (start, end) = RangeToDelete(prefix);
        return raw.DeleteRangeAsync(start, end, cancellationToken);
    }

    /// <summary>Deletes the keys that have a prefix, as <see cref="ITransaction.DeleteRangeAsync"/> does.</summary>
    /// <returns>The number of deleted keys.</returns>
    /// <exception cref="InvalidRequestException">The prefix is empty.</exception>
    public static Task<int> DeletePrefixAsync(
        this ITransaction transaction,
        TikvBytes prefix,
        CancellationToken cancellationToken = default
    )
    {
        var (start, end) = RangeToDelete(prefix);
        return transaction.DeleteRangeAsync(start, end, cancellationToken);
    }

    /// <summary>Deletes the keys that extend a tuple, as <see cref="ITransaction.DeleteRangeAsync"/> does.</summary>
    /// <returns>The number of deleted keys.</returns>
    /// <exception cref="InvalidRequestException">The prefix is empty.</exception>
    public static Task<int> DeletePrefixAsync(
        this ITransaction transaction,
        TupleKey prefix,
        CancellationToken cancellationToken = default
    )
    {
        var (start, end) = RangeToDelete(prefix);
        return transaction.DeleteRangeAsync(start, end, cancellationToken);
    }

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
    /// Returns the outcome of an undetermined commit. The result is final. A failed call may be retried.
    /// </summary>
    /// <param name="transactions">The client that has run the transaction, or another one of the same keyspace.</param>
    /// <returns>The commit timestamp. Null: the transaction had no effect and never will.</returns>
    public static Task<ulong?> FindOutcomeAsync(
        this ITransactionClient transactions,
        CommitUndeterminedException commit,
        CancellationToken cancellationToken = default
    ) => transactions.FindOutcomeAsync(commit.StartTimestamp, commit.PrimaryKey, cancellationToken);

    internal static T? ToObject<T>(IKeyReader reader, TikvBytes key, byte[]? value)
    {
        try
        {
            return value is null ? default : reader.Serializer.Deserialize<T>(value);
        }
        catch (Exception e)
        {
            var message = $"the value of key {KeyText.Brief(key.Span)} cannot be read as {typeof(T)}: {e.Message}";
            throw new UnreadableValueException(message, key.ToArray(), e);
        }
    }

    private static Pair<T> ToObjectPair<T>(IKeyReader reader, Pair pair) =>
        new(pair.Key, ToObject<T>(reader, pair.Key, pair.Value));

    private static void ThrowIfKeysOnly(ScanOptions? options)
    {
        if (options is { KeysOnly: true })
            throw new InvalidRequestException("a scan with KeysOnly returns no objects: use ScanPrefixAsync");
    }

    private static KeyRange RangeToDelete(TikvBytes prefix) =>
        prefix.IsEmpty ? throw EmptyPrefix() : KeyRange.Prefix(prefix);

    private static KeyRange RangeToDelete(TupleKey prefix) =>
        prefix == default ? throw EmptyPrefix() : KeyRange.Prefix(prefix);

    private static InvalidRequestException EmptyPrefix() =>
        new("an empty prefix would delete all keys: if you want that, use DeleteRangeAsync");

    private static async Task<string?> GetAndDecodeAsync(
        IKeyReader reader,
        TikvBytes key,
        CancellationToken cancellationToken
    ) =>
        await reader.GetAsync(key, cancellationToken).ConfigureAwait(false) is { } value
            ? Encoding.UTF8.GetString(value)
            : null;
}
