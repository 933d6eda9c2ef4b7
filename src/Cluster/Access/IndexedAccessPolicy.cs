using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using Privilege = TiKvActors.Protocol.Grant.Types.Privilege;

namespace TiKvActors.Cluster.Access;

/// <summary>One version of the policy, indexed for fast lookups. Immutable.</summary>
internal sealed class IndexedAccessPolicy
{
    /// <summary>The one tenant to which all users without grants belong.</summary>
    public const string WithoutGrants = "";

    private readonly HashSet<(string User, Permission Permission)> _granted = [];
    private readonly Dictionary<uint, KeyspaceLimit> _limits = [];
    private readonly HashSet<string> _readers = [];
    private readonly Dictionary<uint, string> _keyspaceNames = new() { [0] = "DEFAULT" };

    public IndexedAccessPolicy(AccessPolicy policy)
    {
        Policy = policy;
        foreach (var grant in policy.Grants)
        {
            _granted.UnionWith(PermissionsOf(grant).Select(permission => (grant.User, permission)));
            if (grant.Keyspace.Length == 0)
                continue;
            _readers.Add(grant.User);
            _keyspaceNames[grant.KeyspaceId] = grant.Keyspace;
        }

        foreach (var limit in policy.Limits)
            _limits[limit.KeyspaceId] = limit;
    }

    /// <summary>The rules of a cluster in which access control is off, and no keyspace has a limit.</summary>
    public static IndexedAccessPolicy Open { get; } = new(new AccessPolicy());

    public AccessPolicy Policy { get; }

    /// <summary>False in API mode v1, where the keyspace DEFAULT represents all keys.</summary>
    public bool HasKeyspaces => Policy.ApiVersion == APIVersion.V2;

    public bool HasLimits => _limits.Count > 0;

    public KeyspaceLimit? LimitOf(uint keyspace) => _limits.GetValueOrDefault(keyspace);

    public bool HasGrants(string user) => _granted.Contains((user, new Permission(AccessLevel.User)));

    public bool ReadsSomeKeyspace(string user) => _readers.Contains(user);

    /// <summary>Returns whether grants decide what the caller may do.</summary>
    public bool ApplyTo(Caller caller) => Policy.IsEnabled && caller.Kind == CallerKind.User;

    /// <summary>Returns whose share of a node's resources a caller uses; null if the caller is trusted.</summary>
    public string? TenantOf(Caller caller)
    {
        if (Allow(caller, AccessLevel.Admin))
            return null;
        return HasGrants(caller.Name) ? caller.Name : WithoutGrants;
    }

    public bool Allow(Caller caller, AccessLevel level) => Allow(caller, new Permission(level));

    public bool Allow(Caller caller, Permission permission) =>
        !ApplyTo(caller)
        || permission.AccessLevel switch
        {
            AccessLevel.Anyone => true,
            AccessLevel.Node => false,
            _ => _granted.Contains((caller.Name, permission))
                || _granted.Contains((caller.Name, new Permission(AccessLevel.Admin))),
        };

    /// <returns>The error for the caller; null if it may make the call.</returns>
    public string? Authorize(Caller caller, Permission permission) =>
        Allow(caller, permission)
            ? null
            : PermissionDenied.Text(
                permission.AccessLevel switch
                {
                    _ when !HasGrants(caller.Name) => $"{caller.Title} has no grants",
                    AccessLevel.Read => $"{caller.Title} may not read {NameOf(permission.Keyspace)}",
                    AccessLevel.Write => $"{caller.Title} may not write to {NameOf(permission.Keyspace)}",
                    AccessLevel.Monitor => $"{caller.Title} lacks the grant monitor",
                    AccessLevel.Admin => $"{caller.Title} lacks the grant admin",
                    _ => "only nodes may make this call",
                }
            );

    private string NameOf(uint keyspace) =>
        _keyspaceNames.TryGetValue(keyspace, out var name) ? $"keyspace {name}" : $"the keyspace with id {keyspace}";

    private static IEnumerable<Permission> PermissionsOf(Grant grant) =>
        grant.Privilege switch
        {
            Privilege.Read => [new(AccessLevel.User), new(AccessLevel.Read, grant.KeyspaceId)],
            Privilege.Write =>
            [
                new(AccessLevel.User),
                new(AccessLevel.Read, grant.KeyspaceId),
                new(AccessLevel.Write, grant.KeyspaceId),
            ],
            Privilege.Monitor => [new(AccessLevel.User), new(AccessLevel.Monitor)],
            Privilege.Admin => [new(AccessLevel.User), new(AccessLevel.Admin)],
            _ => [],
        };
}
