using TiKvActors.Client.Admin;
using TiKvActors.WebConsole.Cluster;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Actions;

/// <summary>
/// The actions on grants and limits. A grant has the parameters <c>user</c>, <c>privilege</c> and <c>keyspace</c>.
/// </summary>
internal static class AccessChanges
{
    public static Task<Change> GrantAsync(Visit visit)
    {
        var grant = ReadGrant(visit);
        return Prepare(
            visit,
            $"Grant {Describe(grant)} to {grant.User}",
            $"Every certificate with the common name {grant.User} gets this grant.",
            access => access.GrantAsync(grant)
        );
    }

    public static Task<Change> RevokeAsync(Visit visit)
    {
        var grant = ReadGrant(visit);
        if (grant == OwnAdminGrant(visit))
            throw new RefusalException(
                "This would lock you out. Only another administrator can revoke your grant admin."
            );
        return Prepare(
            visit,
            $"Revoke {Describe(grant)} from {grant.User}",
            "Open connections lose the grant, too.",
            access => access.RevokeAsync(grant)
        );
    }

    public static async Task<Change> EnableAsync(Visit visit)
    {
        var change = await Prepare(
            visit,
            "Turn access control on",
            "Users may then do only what their grants allow.",
            access => access.SetEnabledAsync(true)
        );
        return
            OwnAdminGrant(visit) is { } own
            && !(await visit.Admin.Access.GetAsync(visit.Cancellation)).Grants.Contains(own)
            ? throw new RefusalException($"This would lock you out. First give user {own.User} the grant admin.")
            : change;
    }

    public static Task<Change> DisableAsync(Visit visit) =>
        Prepare(
            visit,
            "Turn access control off",
            "Every trusted certificate may then do everything. The grants are kept.",
            access => access.SetEnabledAsync(false)
        );

    /// <summary>
    /// Takes <c>keyspace</c>, <c>requests</c> and <c>mebibytes</c>. A limit that is omitted stays, and 0 lifts it.
    /// </summary>
    public static Task<Change> LimitAsync(Visit visit)
    {
        var keyspace = visit.Query.Text("keyspace") ?? throw Query.Missing("keyspace");
        var requests = (int?)visit.Query.Number("requests", min: 0, max: int.MaxValue);
        var mebibytes = (long?)visit.Query.Number("mebibytes", min: 0, max: int.MaxValue);
        return Prepare(
            visit,
            $"Set the limits of keyspace {keyspace}",
            $"The limit of requests {Effect(requests, "a second on each store")}. "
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

    private static UserGrant ReadGrant(Visit visit) =>
        new(
            visit.Query.Text("user") ?? throw Query.Missing("user"),
            visit.Query.Choice<Privilege>("privilege") ?? throw Query.Missing("privilege"),
            visit.Query.Text("keyspace")
        );

    /// <summary>
    /// PD sees the node's certificate, not the user's, so the console itself must keep its user from being locked out.
    /// </summary>
    private static UserGrant? OwnAdminGrant(Visit visit) =>
        visit.Options.UserOf(visit.Http) is { } user ? new(user, Privilege.Admin) : null;

    private static Task<Change> Prepare(
        Visit visit,
        string title,
        string effect,
        Func<AccessApi, Task<IReadOnlyList<string>>> make
    )
    {
        visit.RequirePd("A change of access");
        return Task.FromResult(
            new Change(title, [effect], async () =>
                await make(visit.Client().Admin.Access) is [_, ..] unconfirmed
                    ? "The change is recorded. These nodes get it when they reach PD: "
                        + $"{string.Join(", ", unconfirmed)}."
                    : "The change is in force on all nodes."
            )
        );
    }
}
