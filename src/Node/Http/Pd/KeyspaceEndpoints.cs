using System.Globalization;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keyspacepb;
using static TiKvActors.Node.Http.Pd.EndpointErrors;

namespace TiKvActors.Node.Http.Pd;

internal static class KeyspaceEndpoints
{
    public static void Map(PdEndpoints endpoints)
    {
        endpoints.Get("v2/keyspaces", ListAsync);
        endpoints.Get("v2/keyspaces/id/{id}", async call => Describe(await FindByIdAsync(call)));
        endpoints.Get("v2/keyspaces/{name}", async call =>
        {
            // pd-ctl sends this by default. No response is ever out of date, so there is nothing to refresh.
            call.QueryFlag("force_refresh_group_id");
            return Describe(await FindByNameAsync(call));
        });
        endpoints.Post("v2/keyspaces", CreateAsync);
        endpoints.Put("v2/keyspaces/{name}/state", ChangeStateAsync);
    }

    /// <summary>Returns the keyspace whose id is in the path.</summary>
    public static async Task<KeyspaceMeta> FindByIdAsync(EndpointCall call) =>
        call.Id <= uint.MaxValue
            ? (await call.AskAsync<LoadKeyspaceResponse>(new LoadKeyspaceByIDRequest { Id = (uint)call.Id })).Keyspace
            : throw NotFound($"there is no keyspace with id {call.Id}");

    private static async Task<KeyspaceMeta> FindByNameAsync(EndpointCall call) =>
        (await call.AskAsync<LoadKeyspaceResponse>(new LoadKeyspaceRequest { Name = call.Route("name") })).Keyspace;

    private static async Task<object?> ListAsync(EndpointCall call)
    {
        var first = call.Query("page_token") is null or ""
            ? 0
            : (uint)Math.Min(call.QueryNumber("page_token")!.Value, uint.MaxValue);
        var given = call.QueryNumber("limit") ?? 0;
        var limit = given is > 0 and < int.MaxValue ? (int)given : int.MaxValue;
        // The keyspace after the last one begins the next page.
        var found = (
            await call.AskAsync<GetAllKeyspacesResponse>(
                new GetAllKeyspacesRequest { StartId = first, Limit = (uint)limit + 1 }
            )
        ).Keyspaces;
        return new
        {
            Keyspaces = found.Take(limit).Select(Describe),
            NextPageToken = found.Count > limit ? found[limit].Id.ToString(CultureInfo.InvariantCulture) : "",
        };
    }

    private static async Task<object?> CreateAsync(EndpointCall call)
    {
        call.Body.AcceptUnset("config");
        return Describe(
            (
                await call.ChangeAsync<CreateKeyspaceResponse>(
                    new CreateKeyspaceRequest { Name = call.Body["name"].Text() }
                )
            ).Keyspace
        );
    }

    private static async Task<object?> ChangeStateAsync(EndpointCall call)
    {
        var states = Enum.GetValues<KeyspaceState>().ToDictionary(NameOf, StringComparer.OrdinalIgnoreCase);
        if (!states.TryGetValue(call.Body["state"].Text(), out var state))
            throw Invalid($"state must be one of {string.Join(", ", states.Keys)}");
        var request = new UpdateKeyspaceStateRequest { Id = (await FindByNameAsync(call)).Id, State = state };
        return Describe((await call.ChangeAsync<UpdateKeyspaceStateResponse>(request)).Keyspace);
    }

    private static string NameOf(KeyspaceState state) => state.ToString().ToUpperInvariant();

    private static object Describe(KeyspaceMeta keyspace) =>
        new
        {
            keyspace.Id,
            keyspace.Name,
            State = NameOf(keyspace.State),
            keyspace.CreatedAt,
            keyspace.StateChangedAt,
        };
}
