using System.Globalization;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keyspacepb;
using static TiKvActors.Hosting.Grpc.Pages.Pd.PageErrors;

namespace TiKvActors.Hosting.Grpc.Pages.Pd;

/// <summary>The pages that show and create keyspaces, and change their states.</summary>
internal static class KeyspacePages
{
    public static void Map(PdPages pages)
    {
        pages.Get("v2/keyspaces", ListAsync);
        pages.Get("v2/keyspaces/id/{id}", async page => Describe(await FindByIdAsync(page)));
        pages.Get("v2/keyspaces/{name}", async page =>
        {
            // pd-ctl sends this by default. No answer is ever out of date, so there is nothing to refresh.
            page.QueryFlag("force_refresh_group_id");
            return Describe(await FindByNameAsync(page));
        });
        pages.Post("v2/keyspaces", CreateAsync);
        pages.Put("v2/keyspaces/{name}/state", ChangeStateAsync);
    }

    /// <summary>Returns the keyspace whose id is in the path.</summary>
    public static async Task<KeyspaceMeta> FindByIdAsync(PageRequest page) =>
        page.Id <= uint.MaxValue
            ? (await page.AskAsync<LoadKeyspaceResponse>(new LoadKeyspaceByIDRequest { Id = (uint)page.Id })).Keyspace
            : throw NotFound($"there is no keyspace with id {page.Id}");

    private static async Task<KeyspaceMeta> FindByNameAsync(PageRequest page) =>
        (await page.AskAsync<LoadKeyspaceResponse>(new LoadKeyspaceRequest { Name = page.Route("name") })).Keyspace;

    private static async Task<object?> ListAsync(PageRequest page)
    {
        var first = page.Query("page_token") is null or ""
            ? 0
            : (uint)Math.Min(page.QueryNumber("page_token")!.Value, uint.MaxValue);
        var limit = (page.QueryNumber("limit") ?? 0) is > 0 and < int.MaxValue and var given
            ? (int)given
            : int.MaxValue;
        // The keyspace after the last one begins the next page.
        var found = (
            await page.AskAsync<GetAllKeyspacesResponse>(
                new GetAllKeyspacesRequest { StartId = first, Limit = (uint)limit + 1 }
            )
        ).Keyspaces;
        return new
        {
            Keyspaces = found.Take(limit).Select(Describe),
            NextPageToken = found.Count > limit ? found[limit].Id.ToString(CultureInfo.InvariantCulture) : "",
        };
    }

    private static async Task<object?> CreateAsync(PageRequest page)
    {
        page.Body.AcceptUnset("config");
        return Describe(
            (
                await page.ChangeAsync<CreateKeyspaceResponse>(
                    new CreateKeyspaceRequest { Name = page.Body["name"].Text() }
                )
            ).Keyspace
        );
    }

    private static async Task<object?> ChangeStateAsync(PageRequest page)
    {
        var states = Enum.GetValues<KeyspaceState>().ToDictionary(NameOf, StringComparer.OrdinalIgnoreCase);
        if (!states.TryGetValue(page.Body["state"].Text(), out var state))
            throw Invalid($"state must be one of {string.Join(", ", states.Keys)}");
        var request = new UpdateKeyspaceStateRequest { Id = (await FindByNameAsync(page)).Id, State = state };
        return Describe((await page.ChangeAsync<UpdateKeyspaceStateResponse>(request)).Keyspace);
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
