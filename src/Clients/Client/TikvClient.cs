using TiKvActors.Client.Admin;
using TiKvActors.Client.Cluster;
using TiKvActors.Client.Raw;
using TiKvActors.Client.Transactions;
using TiKvActors.Client.Transport;
using TiKvActors.Client.Watches;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client;

/// <summary>
/// A client of one cluster, of TiKvActors or of TiKV itself. Create it once and keep it as long as the application
/// runs. It serves any number of concurrent calls, which share connections and batches. Thread-safe.
/// <para>
/// The client connects at its first call. If that fails, the call throws a <see cref="ConnectionFailedException"/>, and
/// the next call retries. Every call ends within its timeout, with a result or a <see cref="TikvException"/>. A
/// cancelled call throws an <see cref="OperationCanceledException"/> if it had no effect, and an
/// <see cref="UndeterminedException"/> if it may have written. Only a raw batch or range deletion, which is not atomic,
/// may be done in part after any error.
/// </para>
/// </summary>
/// <example>
/// <code>
/// await using var client = new TikvClient("127.0.0.1:2379");
/// await client.Raw.PutAsync("hello", "world");
/// await client.Transactions.RunAsync(transaction => transaction.PutObjectAsync("account:ada", 100));
/// </code>
/// </example>
public sealed class TikvClient : ITikvClient, IAsyncDisposable, IDisposable
{
    /// <summary>
    /// The name of the client's <see cref="System.Diagnostics.ActivitySource"/>, of its
    /// <see cref="System.Diagnostics.Metrics.Meter"/>, and of its log category.
    /// </summary>
    public const string TelemetryName = "TiKvActors.Client";

    private readonly Lock _lock = new();
    private readonly ICallCarrier? _ownCarrier;
    private Task? _closed;

    /// <summary>Creates a client without connecting it.</summary>
    /// <param name="connectionString">
    /// The endpoints of PD, and options: see <see cref="TikvClientOptions.Parse"/>.
    /// </param>
    /// <param name="options">Further options. Those of the connection string override them.</param>
    /// <exception cref="InvalidRequestException">
    /// An option is unknown, malformed or out of range, or a TLS file cannot be used.
    /// </exception>
    public TikvClient(string connectionString, TikvClientOptions? options = null)
        : this((options?.Copy() ?? new TikvClientOptions()).Apply(connectionString)) { }

    /// <summary>Creates a client without connecting it.</summary>
    /// <exception cref="InvalidRequestException">
    /// An option is malformed or out of range, or a TLS file cannot be used.
    /// </exception>
    public TikvClient(TikvClientOptions options)
        : this(options, own => new GrpcTransport(own)) { }

    internal TikvClient(TikvClientOptions options, Func<TikvClientOptions, ITransport> startTransport)
    {
        options = options.Copy();
        _ownCarrier = options.Carrier is null ? options.CreateCarrier?.Invoke(options) : null;
        Connection = new ClusterConnection(options with { Carrier = options.Carrier ?? _ownCarrier }, startTransport);
        TxnContext = new TxnContext(Connection);
        Raw = new RawClient(Connection);
        Transactions = new TransactionClient(TxnContext);
    }

    /// <inheritdoc/>
    public IRawClient Raw { get; }

    /// <inheritdoc/>
    public ITransactionClient Transactions { get; }

    /// <summary>Manages keyspaces, grants, backup schedules and more.</summary>
    public AdminApi Admin => new(Connection);

    internal ClusterConnection Connection { get; }

    internal TxnContext TxnContext { get; }

    /// <summary>
    /// Creates a client and connects it immediately, for programs that have nothing to do without the cluster.
    /// </summary>
    /// <inheritdoc cref="TikvClient(string, TikvClientOptions)" path="/param"/>
    /// <exception cref="InvalidRequestException">An option is invalid, or does not fit the cluster.</exception>
    /// <exception cref="ConnectionFailedException">No endpoint answered in time.</exception>
    public static Task<TikvClient> ConnectAsync(
        string connectionString,
        TikvClientOptions? options = null,
        CancellationToken cancellationToken = default
    ) => OpenAsync(() => new TikvClient(connectionString, options), cancellationToken);

    /// <inheritdoc/>
    public IAsyncEnumerable<WatchUpdate> WatchAsync(
        KeyRange range,
        WatchOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        options ??= new WatchOptions();
        options.Check(range);
        return new Watcher(
            Connection,
            Transactions,
            () => options.Raw ? WatchedKeys.Of(Connection.Keys, range) : WatchedKeys.OfTransactions(Connection, range),
            options
        ).RunAsync(cancellationToken);
    }

    /// <summary>Returns the API mode of the cluster. Connects if necessary.</summary>
    /// <inheritdoc cref="ConnectAsync" path="/exception"/>
    public async Task<TikvApiVersion> GetApiVersionAsync(CancellationToken cancellationToken = default)
    {
        await Connection.OpenAsync(cancellationToken).ConfigureAwait(false);
        return (TikvApiVersion)Connection.Keys.ApiVersion;
    }

    /// <summary>Reads the cluster's clock, which converts between timestamps and wall-clock times.</summary>
    public async Task<ClusterClock> GetClockAsync(CancellationToken cancellationToken = default)
    {
        var call = await Connection
            .StartAsync("reading the clock", RetrySafety.Read, cancellationToken)
            .ConfigureAwait(false);
        return await Connection.Timeline.GetClockAsync(call).ConfigureAwait(false);
    }

    /// <summary>
    /// Closes the client. Releases the locks of open transactions, and waits until those of committed transactions are
    /// removed. Then ends all calls that are still running. Their writes may or may not have happened. May be called
    /// again.
    /// </summary>
    public ValueTask DisposeAsync()
    {
        lock (_lock)
            return new ValueTask(_closed ??= CloseAsync());
    }

    /// <summary>Closes the client like <see cref="DisposeAsync"/>, and blocks the thread meanwhile.</summary>
    public void Dispose() => SyncOverAsync.Wait(DisposeAsync());

    /// <summary>Creates a client and connects it. If that fails, closes it again.</summary>
    internal static async Task<TikvClient> OpenAsync(Func<TikvClient> create, CancellationToken cancellationToken)
    {
        var client = create();
        try
        {
            await client.Connection.OpenAsync(cancellationToken).ConfigureAwait(false);
            return client;
        }
        catch
        {
            await client.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    private async Task CloseAsync()
    {
        await TxnContext.CloseAsync().ConfigureAwait(false);
        await Connection.DisposeAsync().ConfigureAwait(false);
        if (_ownCarrier is not null)
            await _ownCarrier.DisposeAsync().ConfigureAwait(false);
    }
}
