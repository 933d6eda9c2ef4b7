using System.CommandLine;
using System.CommandLine.Parsing;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands.Common;

/// <summary>A store or a meta group member on the command line: its id, or the address of its node.</summary>
internal sealed class NodeReference(string text)
{
    private const string Forms = "its id, or its node's HOST:PORT";

    private ulong? Id => ulong.TryParse(text, out var id) ? id : null;

    public static Argument<NodeReference> Argument(string name, string what) =>
        new(name) { Description = $"{what}: {Forms}", CustomParser = result => Parse(result)[0] };

    public static Argument<NodeReference[]> Arguments(string what, ArgumentArity arity) =>
        new("STORE")
        {
            Description = $"{what}. For each: {Forms}",
            Arity = arity,
            CustomParser = Parse,
        };

    public static Option<NodeReference?> StoreOption(string what) =>
        new("--store")
        {
            Description = $"{what}: {Forms}",
            HelpName = "STORE",
            CustomParser = result => Parse(result)[0],
        };

    /// <summary>Returns "store 4 (10.0.0.2:2551)".</summary>
    public static string Describe(StoreStatus status) => $"store {status.Store.Id} ({status.Store.Address})";

    /// <exception cref="CommandException">One of the stores doesn't exist.</exception>
    public static Task<StoreStatus[]> FindStoresAsync(
        IEnumerable<NodeReference> stores,
        AdminApi admin,
        CancellationToken cancellation
    ) => Task.WhenAll(stores.Select(store => store.FindStoreAsync(admin, cancellation)));

    /// <summary>Returns the store. An address stands for the node's current store, or else for its last one.</summary>
    /// <exception cref="CommandException">There is no such store.</exception>
    public async Task<StoreStatus> FindStoreAsync(AdminApi admin, CancellationToken cancellation)
    {
        var stores = await admin.Stores.ListStatusAsync(cancellation);
        if (Id is { } id)
            return stores.FirstOrDefault(s => s.Store.Id == id)
                ?? throw new CommandException(ExitCode.NotFound, $"no such store: {id}");
        var address = await HostNameMatcher.RequireAsync(
            text,
            stores.Select(s => s.Store.Address),
            "store",
            cancellation
        );
        return stores
            .Where(s => s.Store.Address == address)
            .MaxBy(s => (s.Condition != StoreCondition.Tombstone && !s.Store.PhysicallyDestroyed, s.Store.Id))!;
    }

    /// <summary>Returns the store's id. An id that the user has given is not checked.</summary>
    public async Task<ulong> FindStoreIdAsync(AdminApi admin, CancellationToken cancellation) =>
        Id ?? (await FindStoreAsync(admin, cancellation)).Store.Id;

    /// <summary>Returns the member's id. An id that the user has given is not checked.</summary>
    public async Task<ulong> FindMemberIdAsync(AdminApi admin, CancellationToken cancellation)
    {
        if (Id is { } id)
            return id;
        var members = await admin.Members.ListAsync(cancellation);
        var address = await HostNameMatcher.RequireAsync(
            text,
            members.Select(m => m.Address),
            "PD member",
            cancellation
        );
        return members.Where(m => m.Address == address).MinBy(m => (m.Removed, m.Replaces))!.Id;
    }

    private static NodeReference[] Parse(ArgumentResult result)
    {
        var texts = result.Tokens.Select(token => token.Value).ToList();
        foreach (var wrong in texts.Where(text => !ulong.TryParse(text, out _) && NetworkAddress.Split(text) is null))
            result.AddError($"{wrong}: expected an id, or a node's HOST:PORT, as 'tkv ctl cluster show' lists it");
        return [.. texts.Select(text => new NodeReference(text))];
    }
}
