using System.CommandLine;
using System.Globalization;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Host.Commands.Tenants;

/// <summary>
/// The commands <c>tkv ctl keyspace …</c>, which manage keyspaces: named sets of keys that are independent of each
/// other.
/// </summary>
internal static class KeyspaceCommand
{
    public static Command Create(CommonOptions common) =>
        new("keyspace", "Create, disable and limit keyspaces (API mode v2)\n\nExample: tkv ctl keyspace list")
        {
            New(common),
            List(common),
            KeyspaceSubcommand(
                common,
                "show",
                "Show one keyspace\n\nThe exit status is 3 if it does not exist.",
                (_, found, _) => Task.FromResult(found)
            ),
            KeyspaceSubcommand(
                common,
                "disable",
                "Stop clients from opening a keyspace, and keep its data\n\n"
                    + "The exit status is 3 if it does not exist.",
                (admin, found, cancellation) =>
                    admin.Keyspaces.SetStateAsync(found.Id, KeyspaceState.Disabled, cancellation)
            ),
            KeyspaceSubcommand(
                common,
                "enable",
                "Let clients open a disabled keyspace again\n\nThe exit status is 3 if it does not exist.",
                (admin, found, cancellation) =>
                    admin.Keyspaces.SetStateAsync(found.Id, KeyspaceState.Enabled, cancellation)
            ),
            new AccessCommand(common).CreateLimit(),
        };

    private static Command New(CommonOptions common)
    {
        var name = new Argument<string>("NAME") { Description = "Name of 1 to 20 letters, digits, - and _" };
        var id = new Option<uint?>("--id")
        {
            Description = "Id that the keyspace had before PD was reset; it gets all data that has this id",
            HelpName = "ID",
        };
        var command = new Command(
            "create",
            "Create a keyspace and print its id, which is part of each of its keys\n\n"
                + "Example: tkv ctl keyspace create shop"
        )
        {
            name,
            id,
        };
        return common.WithAdmin(command, async (admin, parsed, output, cancellation) =>
        {
            var created = await admin.Keyspaces.CreateWithIdAsync(
                parsed.GetRequiredValue(name),
                parsed.GetValue(id),
                cancellation
            );
            Print(output, admin, [created]);
        });
    }

    private static Command List(CommonOptions common)
    {
        var command = new Command("list", "List the keyspaces by id\n\nExample: tkv ctl keyspace list");
        return common.WithAdmin(command, async (admin, _, output, cancellation) =>
            Print(output, admin, await admin.Keyspaces.ListAsync(cancellation))
        );
    }

    private static Command KeyspaceSubcommand(
        CommonOptions common,
        string verb,
        string description,
        Func<AdminApi, KeyspaceInfo, CancellationToken, Task<KeyspaceInfo>> run
    )
    {
        var name = new Argument<string>("NAME") { Description = "Name of the keyspace" };
        var command = new Command(verb, $"{description}\n\nExample: tkv ctl keyspace {verb} shop") { name };
        return common.WithAdmin(command, async (admin, parsed, output, cancellation) =>
        {
            var wanted = parsed.GetRequiredValue(name);
            var found = await admin.Keyspaces.GetAsync(wanted, cancellation)
                ?? throw new CommandException(ExitCode.NotFound, $"no such keyspace: {wanted}");
            Print(output, admin, [await run(admin, found, cancellation)]);
        });
    }

    private static void Print(Output output, AdminApi admin, IReadOnlyCollection<KeyspaceInfo> keyspaces)
    {
        var keys = KeysOf(admin);
        if (!output.Json)
        {
            output.Table(
                ["id", "keyspace", "keys", "state", "created"],
                keyspaces.Select(k =>
                    new[]
                    {
                        k.Id.ToString(CultureInfo.InvariantCulture),
                        k.Name,
                        keys.Length == 0 ? "-" : string.Join(", ", keys),
                        State(k),
                        Created(k) ?? "-",
                    }
                )
            );
            return;
        }

        foreach (var keyspace in keyspaces)
        {
            output.JsonObject(json =>
            {
                json.WriteNumber("id", keyspace.Id);
                json.WriteString("name", keyspace.Name);
                json.WriteArray("keys", keys, json.WriteStringValue);
                json.WriteString("state", State(keyspace));
                if (Created(keyspace) is { } created)
                    json.WriteString("created", created);
            });
        }
    }

    /// <returns>The kinds of keys in the cluster. Empty if no write has decided the kind yet (API mode v1).</returns>
    private static string[] KeysOf(AdminApi admin) =>
        (admin.ApiVersion, admin.KeyKind) switch
        {
            (APIVersion.V2, _) => ["raw", "transactional"],
            (APIVersion.V1, KeyKind.Unknown) => [],
            (APIVersion.V1, KeyKind.Transactional) => ["transactional"],
            _ => ["raw"],
        };

    private static string State(KeyspaceInfo keyspace) => keyspace.State.ToString().ToLowerInvariant();

    /// <returns>Null if the keyspace has existed since the cluster was created.</returns>
    private static string? Created(KeyspaceInfo keyspace) =>
        keyspace.Created?.ToString("yyyy-MM-dd HH:mm:ss'Z'", CultureInfo.InvariantCulture);
}
