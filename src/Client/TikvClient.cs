using TiKvActors.Client.Cluster;
using TiKvActors.Client.Transactions;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client;

/// <summary>
/// A client of one cluster, of TiKvActors or of TiKV itself. Create it once and keep it as long as the application runs. It serves any
/// number of concurrent calls, which share connections and batches. Thread-safe.
/// <para>
/// Every call ends within its timeout, with a result or a <see cref="TikvException"/>. A cancelled call throws an
/// <see cref="OperationCanceledException"/>. Its inner exception is an <see cref="UndeterminedException"/> if the call was a write that may
/// have happened.
/// </para>
/// </summary>
/// <example>
/// <code>
/// await using var client = await TikvClient.ConnectAsync("127.0.0.1:2379");
/// await client.Raw.PutAsync(key, value);
/// await client.Transactions.RunAsync(async transaction => await transaction.PutAsync(key, value));
/// </code>
/// </example>
public sealed class TikvClient : IAsyncDisposable
{
    private readonly ClusterConnection _cluster;
    private readonly TxnCluster? _transactions;
    private readonly RawApi? _raw;
    private readonly TransactionApi? _transactional;

    /// <param name="isConnected">True if PD has told the client the cluster's id and API mode.</param>
    internal TikvClient(ClusterConnection cluster, bool isConnected = true)
    {
        (_cluster, Admin) = (cluster, new AdminApi(cluster));
        if (!isConnected)
            return;
        (_raw, _transactions) = (new RawApi(cluster), new TxnCluster(cluster));
        _transactional = new TransactionApi(_transactions);
    }

    /// <summary>Reads and writes raw keys, without transactions.</summary>
    public RawApi Raw => _raw ?? throw NotConnected();

    /// <summary>Runs transactions over any keys, with snapshot isolation.</summary>
    public TransactionApi Transactions => _transactional ?? throw NotConnected();

    /// <summary>Manages the stores, regions, keyspaces, PD members and nodes of the cluster.</summary>
    public AdminApi Admin { get; }

    /// <summary>The cluster's id, which PD gave it when it was founded.</summary>
    public ulong ClusterId => _cluster.Pd.ClusterId;

    /// <summary>The cluster's API mode, fixed when it was founded.</summary>
    public APIVersion ApiVersion => _cluster.Keys.ApiVersion;

    /// <summary>Connects to a cluster.</summary>
    /// <param name="endpoints">
    /// The addresses of PD, as <c>HOST:PORT[,…]</c>. It is enough if one of them answers. The default port is 2379.
    /// </param>
    /// <exception cref="InvalidRequestException">The endpoints are malformed, or an option does not fit the cluster.</exception>
    /// <exception cref="ConnectionFailedException">No endpoint answered in time.</exception>
    public static async Task<TikvClient> ConnectAsync(
        string endpoints, TikvClientOptions? options = null, CancellationToken cancellation = default) =>
        new(await ClusterConnection.OpenAsync(
            Endpoint.ParseList(endpoints), options => new GrpcTransport(options), options ?? new TikvClientOptions(),
            cancellation).ConfigureAwait(false));

    /// <summary>
    /// Creates a client that manages nodes while PD is unavailable. Only those calls of <see cref="Admin"/> work whose documentation says
    /// so. Sends nothing yet.
    /// </summary>
    /// <param name="endpoints">The PD ports of nodes, as <c>HOST:PORT[,…]</c>.</param>
    /// <exception cref="InvalidRequestException">The endpoints are malformed.</exception>
    public static TikvClient ForNodes(string endpoints, TikvClientOptions? options = null) =>
        new(new ClusterConnection(Endpoint.ParseList(endpoints), options => new GrpcTransport(options), options ?? new TikvClientOptions()),
            isConnected: false);

    /// <summary>
    /// Closes the client. Waits until the locks of committed transactions are removed, then ends all calls that are still running. Their
    /// writes may or may not have happened.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        if (_transactions is not null)
            await _transactions.CloseAsync().ConfigureAwait(false);
        await _cluster.DisposeAsync().ConfigureAwait(false);
    }

    private static InvalidOperationException NotConnected() =>
        new("this client is not connected to PD: create it with TikvClient.ConnectAsync instead of TikvClient.ForNodes");
}
