using TiKvActors.Protocol;
using TiKvActors.Protocol.Keyspacepb;

namespace TiKvActors.Client;

public sealed partial class AdminApi
{
    /// <summary>The number of keyspaces that one request asks for.</summary>
    private const int KeyspacesPerPage = 10_000;

    /// <summary>Lists all keyspaces in the order of their ids. Only clusters of API mode v2 have keyspaces.</summary>
    public async Task<IReadOnlyList<KeyspaceMeta>> ListKeyspacesAsync(CancellationToken cancellationToken = default)
    {
        var call = Start("listing the keyspaces", cancellationToken);
        var all = new List<KeyspaceMeta>();
        while (true)
        {
            var from = all.Count == 0 ? 0 : all[^1].Id + 1;
            var page = await AskPdAsync<GetAllKeyspacesResponse>(call, () =>
                    new GetAllKeyspacesRequest { StartId = from, Limit = KeyspacesPerPage }
                )
                .ConfigureAwait(false);
            all.AddRange(page.Keyspaces);
            if (page.Keyspaces.Count < KeyspacesPerPage)
                return all;
        }
    }

    /// <summary>Finds a keyspace by its name.</summary>
    /// <returns>The keyspace; null if no keyspace has this name.</returns>
    public async Task<KeyspaceMeta?> GetKeyspaceAsync(string name, CancellationToken cancellationToken = default) =>
        (await ListKeyspacesAsync(cancellationToken).ConfigureAwait(false)).FirstOrDefault(k => k.Name == name);

    /// <summary>Creates a keyspace.</summary>
    /// <param name="name">1 to 20 letters, digits, hyphens and underscores.</param>
    /// <exception cref="ServerErrorException">
    /// A keyspace with this name exists, the name is invalid, or the cluster's API mode is not v2.
    /// </exception>
    /// <exception cref="UndeterminedException">
    /// PD did not answer in time. Or the keyspace exists, but an earlier attempt of this call may have created it.
    /// </exception>
    public async Task<KeyspaceMeta> CreateKeyspaceAsync(string name, CancellationToken cancellationToken = default)
    {
        var response = await ChangeAsync<CreateKeyspaceResponse>(
                $"creation of keyspace {name}",
                () => new CreateKeyspaceRequest { Name = name },
                cancellationToken
            )
            .ConfigureAwait(false);
        return response.Keyspace;
    }

    /// <summary>
    /// Changes the state of a keyspace. Only an enabled keyspace can be opened. Clients that have already opened it are
    /// not affected. Repeating the call does no harm.
    /// </summary>
    /// <exception cref="ServerErrorException">The keyspace is unknown, is DEFAULT, or is archived.</exception>
    /// <exception cref="UndeterminedException">PD did not answer in time.</exception>
    public async Task<KeyspaceMeta> SetKeyspaceStateAsync(
        uint id,
        KeyspaceState state,
        CancellationToken cancellationToken = default
    )
    {
        var response = await ChangeAsync<UpdateKeyspaceStateResponse>(
                $"change of keyspace {id}",
                () => new UpdateKeyspaceStateRequest { Id = id, State = state },
                cancellationToken
            )
            .ConfigureAwait(false);
        return response.Keyspace;
    }
}
