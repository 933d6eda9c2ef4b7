using TiKvActors.Client.Configuration;
using TiKvActors.Client.Diagnostics;
using TiKvActors.Client.Regions;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Keyspacepb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Cluster;

/// <summary>
/// The state that the parts of one client share. The keyspace and the routers are available only once the client is
/// connected: PD has returned the cluster's id and API mode. The first call that needs them connects, and calls that
/// come meanwhile share that attempt. Thread-safe.
/// </summary>
internal sealed class ClusterConnection : IAsyncDisposable
{
    private readonly ITransport _transport;
    private readonly CancellationTokenSource _closing = new();
    private readonly Lock _lock = new();
    private volatile ClusterParts? _parts;
    private Task? _connecting;

    /// <summary>Creates the connection without sending anything.</summary>
    /// <exception cref="InvalidRequestException">An option is malformed or out of its range.</exception>
    public ClusterConnection(TikvClientOptions options, Func<TikvClientOptions, ITransport> start)
    {
        Environment = new ClientEnvironment(options.Validated());
        var endpoints = options.ParseEndpoints();
        _transport = start(options);
        Pd = new PdClient(endpoints, _transport, Environment);
        Nodes = new NodeAdminClient(Pd, _transport);
        Timestamps = new TimestampClient(Pd, _transport.Callers, Environment);
        Timeline = new TimelineClient(Pd, Timestamps, Environment);
    }

    public ClientEnvironment Environment { get; }

    public PdClient Pd { get; }

    public NodeAdminClient Nodes { get; }

    public RawKeySpace Keys => Cluster.Keys;

    public TxnKeySpace TxnKeys => Cluster.TxnKeys;

    /// <summary>Whether the cluster has keyspaces, and the client's transactional keys are in none of them.</summary>
    public bool IsOutsideOfKeyspaces => TxnKeys.ApiVersion != Keys.ApiVersion;

    /// <summary>
    /// Whether an API v1 cluster holds raw or transactional keys, as far as the client knows. See
    /// <see cref="LearnKeyKindAsync"/>.
    /// </summary>
    public KeyKind KeyKind => Cluster.KeyKind;

    /// <summary>Routes requests for raw keys.</summary>
    public RegionRouter Router => Cluster.Router;

    public RegionRouter TxnRouter => Cluster.TxnRouter;

    public TimestampClient Timestamps { get; }

    public TimelineClient Timeline { get; }

    public IContinuationQueue Callers => _transport.Callers;

    public FeedConnections Feeds => _transport.Feeds;

    private ClusterParts Cluster =>
        _parts
        ?? throw new InvalidOperationException(
            "this client has not connected yet: create it with TikvClient.ConnectAsync"
        );

    /// <summary>
    /// Connects, unless the client is connected. Takes at most <see cref="TikvClientOptions.ConnectTimeout"/>.
    /// </summary>
    /// <exception cref="ConnectionFailedException">No endpoint answered in time.</exception>
    /// <exception cref="InvalidRequestException">The options don't fit the cluster.</exception>
    public Task OpenAsync(CancellationToken cancellation) => ShareAttemptAsync().WaitAsync(cancellation);

    /// <summary>Connects, unless the client is connected. Takes at most the time that the call has left.</summary>
    /// <inheritdoc cref="OpenAsync" path="/exception"/>
    public async ValueTask ConnectAsync(Call call)
    {
        if (_parts is not null)
            return;
        call.ThrowIfEnded();
        await call.WaitUntimedAsync(_transport.WaitForStartupAsync(call.Cancellation)).ConfigureAwait(false);
        try
        {
            await ShareAttemptAsync()
                .WaitAsync(call.Remaining, Environment.Time, call.Cancellation)
                .ConfigureAwait(false);
        }
        catch (TimeoutException e)
        {
            throw new ConnectionFailedException(
                $"no response from {Environment.Options.Endpoints} in time: {_transport.ConnectionAdvice}",
                e
            );
        }
    }

    /// <summary>Starts a call, and connects within its timeout if necessary.</summary>
    /// <inheritdoc cref="OpenAsync" path="/exception"/>
    public ValueTask<Call> StartAsync(CallDescription operation, RetrySafety kind, CancellationToken cancellation)
    {
        var call = Start(operation, kind, cancellation);
        return _parts is null ? ConnectFirstAsync(call) : new(call);

        async ValueTask<Call> ConnectFirstAsync(Call call)
        {
            await ConnectAsync(call).ConfigureAwait(false);
            return call;
        }
    }

    /// <summary>
    /// Asks PD whether an API v1 cluster holds raw or transactional keys, unless the client already knows. The
    /// cluster's first write decides that permanently.
    /// </summary>
    /// <exception cref="ConnectionFailedException">No endpoint answered in time.</exception>
    public async Task LearnKeyKindAsync(Call call)
    {
        await ConnectAsync(call).ConfigureAwait(false);
        if (Keys.ApiVersion == APIVersion.V2 || KeyKind != KeyKind.Unknown)
            return;
        var identity = await Pd.ConnectAsync(call).ConfigureAwait(false);
        _parts = Cluster with { KeyKind = identity.KeyKind };
    }

    public Call Start(CallDescription operation, RetrySafety kind, CancellationToken cancellation) =>
        new(operation, kind, Environment.Options.CallTimeout, Environment, cancellation);

    /// <returns>The first of <paramref name="count"/> consecutive timestamps.</returns>
    public async Task<ulong> GetTimestampsAsync(int count, CancellationToken cancellation)
    {
        var call = await StartAsync("getting a timestamp", RetrySafety.Read, cancellation).ConfigureAwait(false);
        return await Timestamps.GetAsync(count, call).ConfigureAwait(false);
    }

    public ScanPageSizer NewPageSize() => new(Environment.Options.ScanPagePairs, Environment.Options.ScanPageBytes);

    public ValueTask DisposeAsync()
    {
        Environment.IsClosed = true;
        _closing.Cancel();
        return _transport.DisposeAsync();
    }

    private Task ShareAttemptAsync()
    {
        lock (_lock)
        {
            if (_connecting is null or { IsFaulted: true })
            {
                // The attempt serves all callers, so it has neither the trace nor the cancellation of the first one.
                using var detached = ExecutionContext.SuppressFlow();
                _connecting = IdentifyAsync();
                _ = LogOutcomeAsync(_connecting);
            }

            return _connecting;
        }
    }

    private async Task LogOutcomeAsync(Task attempt)
    {
        var log = Environment.Telemetry.Log;
        var endpoints = Environment.Options.Endpoints;
        await attempt.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (attempt.Exception is null)
            log.Connected(Pd.ClusterId, endpoints, Keys.Keyspace.Value);
        else if (!Environment.IsClosed)
            log.NotConnected(attempt.Exception.GetBaseException().Message);
    }

    private async Task IdentifyAsync()
    {
        var options = Environment.Options;
        var call = Environment.StartRead("connecting", options.ConnectTimeout, CancellationToken.None);
        var identity = await Pd.ConnectAsync(call).ConfigureAwait(false);
        var mode = identity.ApiVersion;
        if (options.ApiVersion is { } wanted && (APIVersion)wanted != mode)
            throw new InvalidRequestException(
                $"the cluster's API mode is {(TikvApiVersion)mode}, but the option ApiVersion is {wanted}: "
                    + "leave it out to use the cluster's mode"
            );
        if (options.KeyspaceId != KeyspaceId.Default && mode != APIVersion.V2)
            throw new InvalidRequestException(
                $"the option Keyspace is {options.Keyspace}, "
                    + $"but a cluster of API mode {(TikvApiVersion)mode} has no keyspaces"
            );
        var keyspace =
            options.Keyspace is null or KeyspaceKeys.NoKeyspace || mode != APIVersion.V2
                ? KeyspaceId.Default
                : await FindKeyspaceAsync(call, options.Keyspace, options.KeyspaceId).ConfigureAwait(false);
        var keys = new RawKeySpace(mode, keyspace);
        var isOutside = mode == APIVersion.V2 && options.Keyspace == KeyspaceKeys.NoKeyspace;
        var txnKeys = new TxnKeySpace(isOutside ? APIVersion.V1 : mode, keyspace);
        _parts = new ClusterParts(
            keys,
            txnKeys,
            identity.KeyKind,
            new RegionRouter(keys, Pd, _transport, Environment),
            new RegionRouter(txnKeys, Pd, _transport, Environment)
        );
        if (_transport.DiscoversPd)
            _ = Pd.DiscoverMembersAsync(_closing.Token);
    }

    /// <param name="id">
    /// The id that the text means if it consists of digits. A keyspace may have such a name, too.
    /// </param>
    private async Task<KeyspaceId> FindKeyspaceAsync(Call call, string text, KeyspaceId? id)
    {
        var (found, refusal) = await LoadKeyspaceAsync(call, text).ConfigureAwait(false);
        if (id is { Value: var number } && found?.Id != number)
        {
            if (found is not null)
                throw new InvalidRequestException(
                    $"keyspace {text} is ambiguous: it is an id, and the name of keyspace {found.Id}"
                );
            var next = await Pd.AskAsync<GetAllKeyspacesResponse>(call, () =>
                    new GetAllKeyspacesRequest { StartId = number, Limit = 1 }
                )
                .ConfigureAwait(false);
            found = next.Keyspaces.FirstOrDefault(keyspace => keyspace.Id == number);
        }

        return found switch
        {
            null => throw new InvalidRequestException(
                $"keyspace {text} cannot be opened; has it been created? ({refusal})"
            ),
            { State: KeyspaceState.Enabled } => new KeyspaceId(found.Id),
            _ => throw new InvalidRequestException($"keyspace {text} cannot be opened: its state is {found.State}"),
        };
    }

    private async Task<(KeyspaceMeta? Found, string? Refusal)> LoadKeyspaceAsync(Call call, string name)
    {
        try
        {
            var found = await Pd.AskAsync<LoadKeyspaceResponse>(call, () => new LoadKeyspaceRequest { Name = name })
                .ConfigureAwait(false);
            return (found.Keyspace, null);
        }
        catch (ServerErrorException e)
        {
            return (null, e.Message);
        }
    }

    private sealed record ClusterParts(
        RawKeySpace Keys,
        TxnKeySpace TxnKeys,
        KeyKind KeyKind,
        RegionRouter Router,
        RegionRouter TxnRouter
    );
}
