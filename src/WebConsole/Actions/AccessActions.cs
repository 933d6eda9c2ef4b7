using TiKvActors.Client.Admin;
using TiKvActors.WebConsole.Cluster;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Actions;

/// <summary>
/// The actions on grants and limits. A grant has the parameters <c>user</c>, <c>privilege</c> and <c>keyspace</c>.
/// </summary>
internal static class AccessActions
{
    public static Task<ConsoleAction> GrantAsync(ConsoleRequest consoleRequest)
    {
        var grant = ReadGrant(consoleRequest);
        return Prepare(
            consoleRequest,
            $"Grant {Describe(grant)} to {grant.User}",
            $"Every certificate with the common name {grant.User} gets this grant.",
            access => access.GrantAsync(grant)
        );
    }

    public static Task<ConsoleAction> RevokeAsync(ConsoleRequest consoleRequest)
    {
        var grant = ReadGrant(consoleRequest);
        if (grant == OwnAdminGrant(consoleRequest))
            throw new HttpErrorException(
                "This would lock you out. Only another administrator can revoke your grant admin."
            );
        return Prepare(
            consoleRequest,
            $"Revoke {Describe(grant)} from {grant.User}",
            "Open connections lose the grant, too.",
            access => access.RevokeAsync(grant)
        );
    }

    public static async Task<ConsoleAction> EnableAsync(ConsoleRequest consoleRequest)
    {
        var change = await Prepare(
            consoleRequest,
            "Turn access control on",
            "Users may then do only what their grants allow.",
            access => access.SetEnabledAsync(true)
        );
        return
            OwnAdminGrant(consoleRequest) is { } own
            && !(await consoleRequest.Admin.Access.GetAsync(consoleRequest.Cancellation)).Grants.Contains(own)
            ? throw new HttpErrorException($"This would lock you out. First give user {own.User} the grant admin.")
            : change;
    }

    public static Task<ConsoleAction> DisableAsync(ConsoleRequest consoleRequest) =>
        Prepare(
            consoleRequest,
            "Turn access control off",
            "Every trusted certificate may then do everything. The grants are kept.",
            access => access.SetEnabledAsync(false)
        );

    /// <summary>
    /// Takes <c>keyspace</c>, <c>requests</c> and <c>mebibytes</c>. A limit that is omitted stays, and 0 lifts it.
    /// </summary>
    public static Task<ConsoleAction> LimitAsync(ConsoleRequest consoleRequest)
    {
        var keyspace = consoleRequest.Query.Text("keyspace") ?? throw Query.Missing("keyspace");
        var requests = (int?)consoleRequest.Query.Number("requests", min: 0, max: int.MaxValue);
        var mebibytes = (long?)consoleRequest.Query.Number("mebibytes", min: 0, max: int.MaxValue);
        return Prepare(
            consoleRequest,
            $"Set the limits of keyspace {keyspace}",
            $"The limit of requests {Effect(requests, "per second on each store")}. "
                + $"The size limit {Effect(mebibytes, "MiB")}.",
            access => access.SetLimitsAsync(keyspace, requests, mebibytes << 20)
        );

        static string Effect(long? limit, string unit) =>
            limit switch
            {
                null => "stays as it is",
                0 => "is lifted",
                _ => $"becomes {Format.Number(limit.Value)} {unit}",
            };
    }

    public static string Describe(UserGrant grant) =>
        Query.TextOf(grant.Privilege) + (grant.Keyspace is { } keyspace ? $" on {keyspace}" : "");

    private static UserGrant ReadGrant(ConsoleRequest consoleRequest) =>
        new(
            consoleRequest.Query.Text("user") ?? throw Query.Missing("user"),
            consoleRequest.Query.Choice<Privilege>("privilege") ?? throw Query.Missing("privilege"),
            consoleRequest.Query.Text("keyspace")
        );

    /// <summary>
    /// PD sees the node's certificate, not the user's, so the console itself must keep its user from being locked out.
    /// </summary>
    private static UserGrant? OwnAdminGrant(ConsoleRequest consoleRequest) =>
        consoleRequest.Options.UserOf(consoleRequest.Http) is { } user ? new(user, Privilege.Admin) : null;

    private static Task<ConsoleAction> Prepare(
        ConsoleRequest consoleRequest,
        string title,
        string effect,
        Func<AccessApi, Task<IReadOnlyList<string>>> make
    )
    {
        consoleRequest.RequirePd("A change of access");
        return Task.FromResult(
            new ConsoleAction(title, [effect], async () =>
                await make(consoleRequest.Client().Admin.Access) is [_, ..] unconfirmed
                    ? "The change is recorded. These nodes get it when they reach PD: "
                        + $"{string.Join(", ", unconfirmed)}."
                    : "The change is in force on all nodes."
            )
            {
                CheckAsync = async () =>
                {
                    await make(consoleRequest.Admin.Access.CheckingOnly());
                    return [];
                },
            }
        );
    }
}
