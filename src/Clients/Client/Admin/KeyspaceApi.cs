using TiKvActors.Client.Cluster;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keyspacepb;

namespace TiKvActors.Client.Admin;

/// <summary>Manages keyspaces: named sets of keys that are independent of each other. Thread-safe.</summary>
public sealed class KeyspaceApi
{
    private const int KeyspacesPerPage = 10_000;

    private readonly ClusterConnection _connection;

    internal KeyspaceApi(ClusterConnection connection) => _connection = connection;

    /// <summary>Lists all keyspaces in id order. Only clusters of API mode v2 have keyspaces.</summary>
    public async Task<IReadOnlyList<KeyspaceInfo>> ListAsync(CancellationToken cancellationToken = default)
    {
        var call = _connection.StartRead("listing the keyspaces", cancellationToken);
        var all = new List<KeyspaceInfo>();
        while (true)
        {
            var from = all.Count == 0 ? 0 : all[^1].Id + 1;
            var page = await _connection
                .AskPdAsync<GetAllKeyspacesResponse>(call, () =>
                    new GetAllKeyspacesRequest { StartId = from, Limit = KeyspacesPerPage }
                )
                .ConfigureAwait(false);
            all.AddRange(page.Keyspaces.Select(Describe));
            if (page.Keyspaces.Count < KeyspacesPerPage)
                return all;
        }
    }

    /// <summary>Finds a keyspace by its name.</summary>
    /// <returns>The keyspace; null if no keyspace has this name.</returns>
    public async Task<KeyspaceInfo?> GetAsync(string name, CancellationToken cancellationToken = default)
    {
        var response = await ListAsync(cancellationToken).ConfigureAwait(false);
        return response.FirstOrDefault(k => k.Name == name);
    }

    /// <summary>Creates a keyspace.</summary>
    /// <param name="name">1 to 20 letters, digits, hyphens and underscores.</param>
    /// <exception cref="ServerErrorException">
    /// A keyspace with this name exists, the name is invalid, or the cluster's API mode is not v2. Or PD was reset, and
    /// the next id may have data.
    /// </exception>
    /// <exception cref="UndeterminedException">
    /// PD did not respond in time. Or the keyspace exists, but an earlier attempt of this call may have created it.
    /// </exception>
    public Task<KeyspaceInfo> CreateAsync(string name, CancellationToken cancellationToken = default) =>
        CreateWithIdAsync(name, id: null, cancellationToken);

    /// <param name="id">The keyspace gets this id, and any data that has it. Null: PD chooses an unused one.</param>
    internal async Task<KeyspaceInfo> CreateWithIdAsync(string name, uint? id, CancellationToken cancellationToken)
    {
        var request = id is null
            ? new CreateKeyspaceRequest { Name = name }
            : new CreateKeyspaceRequest
            {
                WithId = new KeyspaceMeta { Name = name, Id = id.Value },
            };
        var response = await _connection
            .ChangePdAsync<CreateKeyspaceResponse>($"creation of keyspace {name}", request.Clone, cancellationToken)
            .ConfigureAwait(false);
        return Describe(response.Keyspace);
    }

    /// <summary>
    /// Changes a keyspace's state. Only an enabled keyspace can be opened. Clients that have already opened it are not
    /// affected. Repeating the call is harmless.
    /// </summary>
    /// <exception cref="ServerErrorException">The keyspace is unknown, is DEFAULT, or is archived.</exception>
    public async Task<KeyspaceInfo> SetStateAsync(
        uint id,
        KeyspaceState state,
        CancellationToken cancellationToken = default
    )
    {
        var response = await _connection
            .ChangePdAsync<UpdateKeyspaceStateResponse>(
                $"change of keyspace {id}",
                () => new UpdateKeyspaceStateRequest { Id = id, State = (Protocol.Keyspacepb.KeyspaceState)state },
                cancellationToken
            )
            .ConfigureAwait(false);
        return Describe(response.Keyspace);
    }

    private static KeyspaceInfo Describe(KeyspaceMeta keyspace) =>
        new(
            keyspace.Id,
            keyspace.Name,
            (KeyspaceState)keyspace.State,
            keyspace.CreatedAt == 0 ? null : DateTimeOffset.FromUnixTimeSeconds(keyspace.CreatedAt)
        );
}
