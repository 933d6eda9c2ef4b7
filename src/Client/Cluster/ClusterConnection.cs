using TiKvActors.Client.Regions;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Routing;

namespace TiKvActors.Client.Cluster;

/// <summary>
/// The state that the parts of one client share. Most of it is available only after PD has returned the cluster's id and API mode.
/// Thread-safe.
/// </summary>
internal sealed class ClusterConnection : IAsyncDisposable
{
    private readonly ITransport _transport;
    private volatile ClusterParts? _parts;

    /// <summary>Creates the connection without sending anything.</summary>
    /// <exception cref="InvalidRequestException">An option is out of its range.</exception>
    public ClusterConnection(IReadOnlyList<Endpoint> endpoints, Func<TikvClientOptions, ITransport> start, TikvClientOptions options)
    {
        Environment = new ClientEnvironment(options.Validated());
        _transport = start(options);
        Pd = new PdClient(endpoints, _transport, Environment);
        Nodes = new NodeClient(endpoints, _transport);
    }

    public ClientEnvironment Environment { get; }

    public PdClient Pd { get; }

    public NodeClient Nodes { get; }

    public RawKeySpace Keys => Cluster.Keys;

    public TxnKeySpace TxnKeys => Cluster.TxnKeys;

    /// <summary>
    /// Whether a cluster of API mode v1 holds raw or transactional keys, as far as the client knows. See <see cref="LearnKeyKindAsync"/>.
    /// </summary>
    public KeyKind KeyKind => Cluster.KeyKind;

    /// <summary>Routes requests for raw keys.</summary>
    public RegionRouter Router => Cluster.Router;

    /// <summary>Routes requests for transactional keys.</summary>
    public RegionRouter TxnRouter => Cluster.TxnRouter;

    public TimestampClient Timestamps => Cluster.Timestamps;

    private ClusterParts Cluster => _parts
        ?? throw new InvalidOperationException("this client is not connected to PD: create it with TikvClient.ConnectAsync");

    /// <exception cref="ConnectionFailedException">No endpoint answered in time.</exception>
    /// <exception cref="InvalidRequestException">The options are for a cluster of another API mode.</exception>
    public static async Task<ClusterConnection> OpenAsync(
        IReadOnlyList<Endpoint> endpoints, Func<TikvClientOptions, ITransport> start,
        TikvClientOptions options, CancellationToken cancellation)
    {
        var connection = new ClusterConnection(endpoints, start, options);
        try
        {
            await connection.IdentifyAsync(cancellation).ConfigureAwait(false);
            return connection;
        }
        catch
        {
            await connection.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>
    /// Asks PD whether a cluster of API mode v1 holds raw or transactional keys, unless the client already knows. The cluster's first write
    /// decides that permanently.
    /// </summary>
    /// <exception cref="ConnectionFailedException">No endpoint answered in time.</exception>
    public async Task LearnKeyKindAsync(Call call)
    {
        if (KeyKind != KeyKind.Unknown || Keys.ApiVersion == APIVersion.V2)
            return;
        var identity = await Pd.ConnectAsync(call).ConfigureAwait(false);
        _parts = Cluster with { KeyKind = identity.KeyKind };
    }

    public Call Start(Operation operation, CallKind kind, CancellationToken cancellation) =>
        new(operation, kind, Environment.Options.CallTimeout, Environment, cancellation);

    public PageSize NewPageSize() => new(Environment.Options.ScanPagePairs, Environment.Options.ScanPageBytes);

    public ValueTask DisposeAsync()
    {
        Environment.IsClosed = true;
        return _transport.DisposeAsync();
    }

    private async Task IdentifyAsync(CancellationToken cancellation)
    {
        var options = Environment.Options;
        var call = new Call(new Operation("connecting"), CallKind.Read, options.ConnectTimeout, Environment, cancellation);
        var identity = await Pd.ConnectAsync(call).ConfigureAwait(false);
        if (options.ApiVersion is { } wanted && wanted != identity.ApiVersion)
            throw new InvalidRequestException(
                $"the cluster's API mode is {identity.ApiVersion}, but the option ApiVersion is {wanted}: "
                    + "leave it out to use the cluster's mode");
        var keys = new RawKeySpace(identity.ApiVersion, options.Keyspace);
        var txnKeys = new TxnKeySpace(identity.ApiVersion, options.Keyspace);
        _parts = new ClusterParts(
            keys, txnKeys, identity.KeyKind, new RegionRouter(keys, Pd, _transport, Environment),
            new RegionRouter(txnKeys, Pd, _transport, Environment), new TimestampClient(Pd, _transport.Callers, Environment));
    }

    private sealed record ClusterParts(
        RawKeySpace Keys, TxnKeySpace TxnKeys, KeyKind KeyKind, RegionRouter Router, RegionRouter TxnRouter, TimestampClient Timestamps);
}
