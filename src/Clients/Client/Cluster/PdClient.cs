using Grpc.Core;
using TiKvActors.Client.Configuration;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Cluster;

/// <summary>
/// Sends requests to PD, through the endpoint that answered last. In a TiKvActors cluster, any node forwards them, but
/// the client begins with the node that runs PD, which saves a round trip for each timestamp. With TiKV, most requests
/// must go to the leader of PD, and the other PD members name that leader. Thread-safe.
/// </summary>
internal sealed class PdClient(IReadOnlyList<Endpoint> endpoints, ITransport transport, ClientEnvironment environment)
    : IPdClient
{
    /// <summary>
    /// The number of times that all endpoints may refuse connections before the client gives up. Several attempts allow
    /// for a node that is about to start.
    /// </summary>
    public const int MaxRefusedRounds = 4;

    private static readonly TimeSpan _discoveryInterval = TimeSpan.FromSeconds(5);

    /// <summary>How long the other endpoints may take to name their cluster, once one has responded.</summary>
    private static readonly TimeSpan _crossCheckTimeout = TimeSpan.FromMilliseconds(500);

    private volatile string _current = endpoints[0].ToString();
    private volatile string[] _addresses = [.. endpoints.Select(endpoint => endpoint.ToString()).Distinct()];

    /// <summary>The cluster's id; 0 until <see cref="ConnectAsync"/> has succeeded.</summary>
    public ulong ClusterId { get; private set; }

    /// <summary>Whether the cluster is one of TiKV itself. Known once the client has connected.</summary>
    public bool IsTikv { get; private set; }

    /// <summary>HOST:PORT of the client's endpoints, and then of PD's other members.</summary>
    public IReadOnlyList<string> Addresses => _addresses;

    /// <summary>
    /// Keeps <see cref="Addresses"/> up to date, and follows PD when it moves. After the last known member has died, it
    /// would be too late to ask.
    /// </summary>
    public async Task DiscoverMembersAsync(CancellationToken closing)
    {
        var timeout = environment.Options.PdAttemptTimeout;
        while (!closing.IsCancellationRequested)
        {
            try
            {
                var call = environment.StartRead("listing members", timeout * _addresses.Length, closing);
                var reply = await AskOnceAsync<GetMembersResponse>(call, () => new GetMembersRequest())
                    .ConfigureAwait(false);
                if (reply?.Header.ClusterId == ClusterId)
                {
                    var members = reply
                        .Members.SelectMany(member => member.ClientUrls)
                        .Select(AddressOf)
                        .OfType<string>();
                    _addresses = [.. endpoints.Select(endpoint => endpoint.ToString()).Union(members)];
                    await SwitchToLeaderAsync(call, reply).ConfigureAwait(false);
                }
            }
            catch (Exception e) when (e is TikvException or OperationCanceledException or ObjectDisposedException)
            {
                // The known members stay. If PD is unavailable, the application's own calls report that.
            }

            await Task.Delay(_discoveryInterval, environment.Time, closing)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Asks for the cluster's id and API mode.</summary>
    /// <exception cref="ConnectionFailedException">
    /// No endpoint answered before the call's deadline, all endpoints refuse connections, or they belong to different
    /// clusters.
    /// </exception>
    public async Task<GetClusterIdentityResponse> ConnectAsync(Call call)
    {
        var problems = new List<string>();
        var isTlsFailure = false;
        for (var refusedRounds = 0; ; )
        {
            var refused = 0;
            foreach (var endpoint in endpoints)
            {
                if (call.Remaining == TimeSpan.Zero)
                    throw NoEndpointResponded(problems, isTlsFailure);
                var address = endpoint.ToString();
                var reply = await TryAsync<GetClusterIdentityResponse>(call, address, new GetClusterIdentityRequest())
                    .ConfigureAwait(false);
                if (reply.Status == StatusCode.Unimplemented)
                    reply = await IdentifyTikvAsync(call, address).ConfigureAwait(false);
                if (
                    ClusterId != 0
                    && reply.Response is { Header.Error: null } other
                    && other.Header.ClusterId != ClusterId
                )
                    reply = new(null, $"{endpoint} now belongs to another cluster", IsRefused: true);
                if (reply.Response is { Header.Error: null } identity)
                {
                    if (ClusterId == 0)
                        await CrossCheckAsync(call, address, identity.Header.ClusterId).ConfigureAwait(false);
                    ClusterId = identity.Header.ClusterId;
                    IsTikv = reply.Status is not null;
                    // For TiKV's PD, the current endpoint is already set to the leader.
                    if (reply.Status is null)
                        _current = ListedAddressOf(identity.LeaderUrl) ?? address;
                    return identity;
                }

                problems.Add(
                    reply switch
                    {
                        { Problem: null } => $"{endpoint}: {reply.Response!.Header.Error.Message}",
                        { WasCutOff: true } when environment.Options.Tls is not null =>
                            $"{reply.Problem}; is this a PD port with TLS, do both sides show a certificate that the "
                                + "other one trusts, and has neither expired?",
                        // Typical for the port of the actor protocol, which nodes use among themselves.
                        { WasCutOff: true } =>
                            $"{endpoint} does not speak gRPC without TLS, or has just stopped; if it is the port of "
                                + $"the actor protocol, use the node's PD port (usually {Endpoint.DefaultPort})",
                        _ => reply.Problem,
                    }
                );
                isTlsFailure |= reply.IsTlsFailure;
                refused += reply.IsRefused ? 1 : 0;
            }

            refusedRounds = refused == endpoints.Count ? refusedRounds + 1 : 0;
            if (refusedRounds == MaxRefusedRounds)
                throw NoEndpointResponded(problems, isTlsFailure);
            await call.PauseAsync(BackoffKind.Pd).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Checks that no other endpoint answers for another cluster. Otherwise their order would choose the data.
    /// </summary>
    private async Task CrossCheckAsync(Call call, string answered, ulong clusterId)
    {
        var addresses = _addresses;
        if (addresses.Length == 1)
            return;
        var responses = await Task.WhenAll(
                addresses.Select(address =>
                    TryAsync<GetMembersResponse>(call, address, new GetMembersRequest(), _crossCheckTimeout)
                )
            )
            .ConfigureAwait(false);
        var pdNodes = PdNodesIn(responses[Array.IndexOf(addresses, answered)].Response);
        foreach (var (address, reply) in addresses.Zip(responses))
        {
            if (reply.Response?.Header is { ClusterId: not 0 } header && header.ClusterId != clusterId)
                throw new ConnectionFailedException(
                    $"the endpoints belong to different clusters: {answered} to cluster {clusterId}, and {address} to "
                        + $"cluster {header.ClusterId}. List the nodes of only one, or stop the stray node"
                );
            if (pdNodes.Count > 0 && PdNodesIn(reply.Response) is { Count: > 0 } others && !others.Overlaps(pdNodes))
                throw new ConnectionFailedException(
                    $"the endpoints {answered} and {address} have no PD node in common, so one of their clusters "
                        + "is a copy of the other. List the nodes of only one"
                );
        }

        static HashSet<string> PdNodesIn(GetMembersResponse? response) =>
            [.. response?.Members.SelectMany(member => member.PeerUrls) ?? []];
    }

    /// <param name="build">Creates the request, without its header.</param>
    /// <exception cref="ServerErrorException">PD refused.</exception>
    public async Task<TResponse> AskAsync<TResponse>(Call call, Func<IPdRequest> build)
        where TResponse : class, IPdResponse =>
        (await AskAsync<TResponse>(call, build, rounds: int.MaxValue).ConfigureAwait(false))!;

    /// <summary>Sends a change that PD makes at most once, even if the request is retried.</summary>
    /// <exception cref="UndeterminedException">
    /// A response was lost, and no later response confirms the change.
    /// </exception>
    /// <inheritdoc cref="AskAsync{TResponse}(Call, Func{IPdRequest})"/>
    public async Task<TResponse> ChangeAsync<TResponse>(Call call, Func<IPdRequest> build)
        where TResponse : class, IPdResponse =>
        (await AskAsync<TResponse>(call, build, rounds: int.MaxValue, isChange: true).ConfigureAwait(false))!;

    /// <returns>
    /// The response. Null if none of the endpoints answers at the first attempt, or if PD does not serve yet.
    /// </returns>
    /// <inheritdoc cref="AskAsync{TResponse}(Call, Func{IPdRequest})"/>
    public Task<TResponse?> AskOnceAsync<TResponse>(Call call, Func<IPdRequest> build)
        where TResponse : class, IPdResponse => AskAsync<TResponse>(call, build, rounds: 1);

    private async Task<TResponse?> AskAsync<TResponse>(
        Call call,
        Func<IPdRequest> build,
        int rounds,
        bool isChange = false
    )
        where TResponse : class, IPdResponse
    {
        var refused = 0;
        for (var silent = 0; ; )
        {
            call.ThrowIfEnded();
            var address = _current;
            var reply = await TryAsync<TResponse>(call, address, build()).ConfigureAwait(false);
            switch (reply.Response)
            {
                case null when reply.Status is StatusCode.FailedPrecondition:
                    // The address may belong to another cluster by now, so the call fails only if all refuse it.
                    await ChooseNextEndpointAsync(call, address, isThere: false).ConfigureAwait(false);
                    refused++;
                    if (refused < _addresses.Length)
                        break;
                    throw call.Refused($"{reply.Problem}");
                case null when reply.Status is StatusCode.Unimplemented or StatusCode.InvalidArgument:
                    throw call.Refused($"PD answered {reply.Status}: {reply.Problem}");
                case null:
                    if (!reply.IsCutShort || !call.FailedOnTls)
                        call.Failed(
                            reply.IsTlsFailure ? FailureKind.Tls : FailureKind.NoPd,
                            $"PD does not respond: {reply.Problem}"
                        );
                    if (isChange)
                        call.MarkUndeterminedUnlessRead();
                    await ChooseNextEndpointAsync(call, address, isThere: reply.Status is not null)
                        .ConfigureAwait(false);
                    silent++;
                    if (silent / _addresses.Length >= rounds)
                        return null;
                    if (silent % _addresses.Length == 0)
                        await call.PauseAsync(BackoffKind.Pd).ConfigureAwait(false);
                    break;
                case { Header.Error: null } response:
                    return response;
                case { Header.Error.Type: ErrorType.NotBootstrapped } waiting:
                    call.Failed(FailureKind.NotBootstrapped, waiting.Header.Error.Message);
                    if (rounds == 1)
                        return null;
                    await call.PauseAsync(BackoffKind.Pd).ConfigureAwait(false);
                    break;
                case { Header.Error: { Type: ErrorType.InvalidValue or ErrorType.EntryNotFound } error }:
                    throw call.Refused(error.Message);
                case var failed:
                    throw call.Refused($"PD answered {failed.Header.Error.Type}: {failed.Header.Error.Message}");
            }
        }
    }

    /// <summary>
    /// Chooses the endpoint for the next request: PD's leader if the endpoint names another one, otherwise the next
    /// endpoint in the list.
    /// </summary>
    private async Task ChooseNextEndpointAsync(Call call, string asked, bool isThere)
    {
        var next = isThere ? await LeaderAsync(call, asked).ConfigureAwait(false) : null;
        if (next is null || next == asked)
        {
            var addresses = _addresses;
            next = addresses[(Array.IndexOf(addresses, asked) + 1) % addresses.Length];
        }

        Interlocked.CompareExchange(ref _current, next, asked);
    }

    /// <summary>
    /// Changes to the endpoint on whose node PD runs by now. The old one would continue forwarding requests without an
    /// error.
    /// </summary>
    private async Task SwitchToLeaderAsync(Call call, GetMembersResponse members)
    {
        var current = _current;
        var leader = ListedAddressOf(members.Leader?.ClientUrls.FirstOrDefault());
        if (leader is null || leader == current)
            return;
        // Ask that node first: this client may be unable to reach it.
        if (await LeaderAsync(call, leader).ConfigureAwait(false) == leader)
            Interlocked.CompareExchange(ref _current, leader, current);
    }

    /// <returns>HOST:PORT of the leader; null if this PD does not know it.</returns>
    private async Task<string?> LeaderAsync(Call call, string address)
    {
        var members = await TryAsync<GetMembersResponse>(call, address, new GetMembersRequest()).ConfigureAwait(false);
        return AddressOfLeader(members.Response);
    }

    private static string? AddressOfLeader(GetMembersResponse? members) =>
        AddressOf(members?.Leader?.ClientUrls.FirstOrDefault());

    /// <returns>HOST:PORT of the URL if it is one of the client's endpoints, otherwise null.</returns>
    private string? ListedAddressOf(string? url) =>
        AddressOf(url) is { } address && endpoints.Any(e => e.ToString() == address) ? address : null;

    private static string? AddressOf(string? url) =>
        url?.Split("://", 2) is [_, var address] ? address.TrimEnd('/') : null;

    /// <summary>
    /// Identifies a cluster of TiKV. TiKV's PD returns the cluster's id and PD's leader, but not the API mode of the
    /// stores.
    /// </summary>
    private async Task<CallResult<GetClusterIdentityResponse>> IdentifyTikvAsync(Call call, string address)
    {
        var members = await TryAsync<GetMembersResponse>(call, address, new GetMembersRequest()).ConfigureAwait(false);
        if (members.Status == StatusCode.Unimplemented)
            return new(
                null,
                $"{address} is not a port of PD; if it is a store's, "
                    + $"use the node's PD port (usually {Endpoint.DefaultPort})",
                members.Status,
                IsRefused: true
            );
        if (members.Response is not { Header.Error: null } response)
            return new(null, members.Problem ?? $"{address}: {members.Response!.Header.Error.Message}", members.Status);
        _current = AddressOfLeader(response) ?? address;
        var identity = new GetClusterIdentityResponse
        {
            Header = response.Header,
            ApiVersion = (APIVersion)(environment.Options.ApiVersion ?? TikvApiVersion.V1),
            Bootstrapped = true,
        };
        return new(identity, null, StatusCode.Unimplemented);
    }

    private async Task<CallResult<TResponse>> TryAsync<TResponse>(
        Call call,
        string address,
        IPdRequest request,
        TimeSpan? ownTimeout = null
    )
        where TResponse : class, IPdResponse
    {
        request.Header = new RequestHeader { ClusterId = ClusterId };
        var timeout = ownTimeout ?? environment.Options.PdAttemptTimeout;
        // The node probes the location before it responds.
        if (request is AddBackupScheduleRequest or CreateLogBackupRequest)
            timeout = environment.Options.SlowAttemptTimeout;
        using var attempt = call.StartAttempt(timeout);
        try
        {
            var response = await transport
                .AskAsync(address, request, new RequestSendState(), attempt)
                .ConfigureAwait(false);
            return response is TResponse { Header: not null } expected
                ? new(expected, null)
                : new(
                    null,
                    $"{address}: answered {request.Descriptor.Name} with {response.Descriptor.Name}: "
                        + "does it run another version?"
                );
        }
        catch (OperationCanceledException) when (call.Cancellation.IsCancellationRequested)
        {
            throw call.Cancelled();
        }
        catch (OperationCanceledException)
        {
            return new(
                null,
                $"{address}: no response within {attempt.Timeout.TotalSeconds:0.#} s",
                IsCutShort: attempt.Timeout < timeout
            );
        }
        catch (NodeUnreachableException e) when (e.Status == StatusCode.PermissionDenied)
        {
            throw call.Refused(e.Reason);
        }
        catch (NodeUnreachableException e)
        {
            return new(
                null,
                e.Message,
                e.Status,
                IsRefused: e.Status is null,
                WasCutOff: e is { Status: null, WasConnected: true }
            )
            {
                IsTlsFailure = e.IsTlsFailure,
            };
        }
    }

    private ConnectionFailedException NoEndpointResponded(List<string> problems, bool isTlsFailure) =>
        new(
            $"no response from {string.Join(", ", endpoints)} ({string.Join("; ", problems.Distinct())})"
                + (isTlsFailure ? "" : $": {transport.ConnectionAdvice}")
        );

    /// <param name="Status">The gRPC status with which the server refused the call.</param>
    /// <param name="IsRefused">True if there is no connection.</param>
    /// <param name="WasCutOff">True if the connection had been established before it was lost.</param>
    /// <param name="IsCutShort">True if the attempt ended early, because the time of the whole call was over.</param>
    private readonly record struct CallResult<TResponse>(
        TResponse? Response,
        string? Problem,
        StatusCode? Status = null,
        bool IsRefused = false,
        bool WasCutOff = false,
        bool IsTlsFailure = false,
        bool IsCutShort = false
    )
        where TResponse : class;
}
