using TiKvActors.Client.Cluster;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Admin;

/// <summary>Manages the grants of users and the limits of keyspaces (docs/operating/access.md). Thread-safe.</summary>
public sealed class AccessApi
{
    private readonly ClusterConnection _connection;

    internal AccessApi(ClusterConnection connection) => _connection = connection;

    private bool ChecksOnly { get; init; }

    /// <summary>Returns an API whose changes PD only checks. Needs <see cref="ClusterVersions.Third"/>.</summary>
    internal AccessApi CheckingOnly() => new(_connection) { ChecksOnly = true };

    /// <summary>Returns whether access control is on, and all grants and limits.</summary>
    public async Task<AccessInfo> GetAsync(CancellationToken cancellationToken = default)
    {
        var response = await _connection
            .AskPdAsync<GetAccessResponse>("listing the grants", () => new GetAccessRequest(), cancellationToken)
            .ConfigureAwait(false);
        return AccessInfo.Of(response.Policy, response.Sizes);
    }

    /// <summary>Gives a user a grant. Giving it again is harmless.</summary>
    /// <returns>HOST:PORT of the nodes that have not confirmed the change. They get it when they reach PD.</returns>
    /// <exception cref="ServerErrorException">
    /// The change is invalid, or would leave the caller without the grant admin.
    /// </exception>
    /// <exception cref="UndeterminedException">PD did not respond in time.</exception>
    public Task<IReadOnlyList<string>> GrantAsync(UserGrant grant, CancellationToken cancellationToken = default) =>
        ChangeAsync(new ChangeAccessRequest { Grant = ToMessage(grant) }, cancellationToken);

    /// <summary>Revokes a grant, also for open streams. The user must have exactly this grant.</summary>
    /// <inheritdoc cref="GrantAsync"/>
    public Task<IReadOnlyList<string>> RevokeAsync(UserGrant grant, CancellationToken cancellationToken = default) =>
        ChangeAsync(new ChangeAccessRequest { Revoke = ToMessage(grant) }, cancellationToken);

    /// <summary>Revokes all grants of a user.</summary>
    /// <inheritdoc cref="GrantAsync"/>
    public Task<IReadOnlyList<string>> RemoveUserAsync(string user, CancellationToken cancellationToken = default) =>
        ChangeAsync(new ChangeAccessRequest { RemoveUser = user }, cancellationToken);

    /// <summary>
    /// Turns access control on or off. Turning it on needs TLS, and the caller must have the grant admin.
    /// </summary>
    /// <inheritdoc cref="GrantAsync"/>
    public Task<IReadOnlyList<string>> SetEnabledAsync(bool isEnabled, CancellationToken cancellationToken = default) =>
        ChangeAsync(new ChangeAccessRequest { Enable = isEnabled }, cancellationToken);

    /// <summary>Changes the limits of a keyspace. Null leaves a limit as it is, and 0 lifts it.</summary>
    /// <param name="keyspace">The keyspace's name.</param>
    /// <param name="requestsPerSecond">The requests that each store admits.</param>
    /// <param name="maxBytes">The size from which the keyspace accepts no more data; at least 1 MiB.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <exception cref="ArgumentOutOfRangeException">A limit is negative.</exception>
    /// <inheritdoc cref="GrantAsync"/>
    public Task<IReadOnlyList<string>> SetLimitsAsync(
        string keyspace,
        int? requestsPerSecond = null,
        long? maxBytes = null,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentOutOfRangeException.ThrowIfNegative(requestsPerSecond ?? 0, nameof(requestsPerSecond));
        ArgumentOutOfRangeException.ThrowIfNegative(maxBytes ?? 0, nameof(maxBytes));
        var limit = new KeyspaceLimit { Keyspace = keyspace };
        if (requestsPerSecond is { } requests)
            limit.RequestsPerSecond = (uint)requests;
        if (maxBytes is { } bytes)
            limit.MaxBytes = (ulong)bytes;
        return ChangeAsync(new ChangeAccessRequest { Limit = limit }, cancellationToken);
    }

    private static Grant ToMessage(UserGrant grant)
    {
        ArgumentNullException.ThrowIfNull(grant);
        return new Grant
        {
            User = grant.User,
            Privilege = (Grant.Types.Privilege)grant.Privilege,
            Keyspace = grant.Keyspace ?? "",
        };
    }

    private async Task<IReadOnlyList<string>> ChangeAsync(
        ChangeAccessRequest request,
        CancellationToken cancellationToken
    )
    {
        request.CheckOnly = ChecksOnly;
        var response = await _connection
            .ChangePdAsync<ChangeAccessResponse>("change of access", request.Clone, cancellationToken)
            .ConfigureAwait(false);
        return response.UnconfirmedNodes.ToList();
    }
}
