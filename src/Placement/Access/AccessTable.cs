using TiKvActors.Placement.Backups;
using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Tables;
using TiKvActors.Placement.Versions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using Change = TiKvActors.Protocol.ChangeAccessRequest.ChangeOneofCase;
using Privilege = TiKvActors.Protocol.Grant.Types.Privilege;

namespace TiKvActors.Placement.Access;

/// <summary>
/// Keeps the users' grants and the keyspaces' limits (docs/operating/access.md). The nodes enforce them.
/// </summary>
internal sealed class AccessTable(
    ClusterInfo cluster,
    KeyspaceTable keyspaces,
    RegionTable regions,
    ClusterVersionTable versions,
    ImportTable imports,
    bool splitsKeyspaces
)
{
    /// <summary>The whole policy is one event, and one message to each node.</summary>
    private const int MaxEntries = 10_000;

    /// <summary>X.509's limit for a common name.</summary>
    private const int MaxNameLength = 64;

    private const ulong MinSizeLimit = 1 << 20;

    private const string NeedsOwnRegions =
        "needs regions that belong to one keyspace: set tikv.pd.split-keyspaces = on";

    private readonly KeyspaceSizes _sizes = new(regions);

    /// <summary>The policy of the last event; null before the first change.</summary>
    public AccessPolicy? Saved { get; set; }

    private AccessPolicy Current =>
        Saved ?? new AccessPolicy { ClusterId = cluster.Id, ApiVersion = cluster.ApiVersion };

    private bool MixesKeyspaces => cluster.ApiVersion == APIVersion.V2 && !splitsKeyspaces;

    /// <summary>Returns whether a certificate's common name can be that of a user.</summary>
    private static bool IsName(string name) =>
        name.Length is > 0 and <= MaxNameLength && name == name.Trim() && !name.Any(c => c == '/' || char.IsControl(c));

    /// <summary>Returns the policy. Nodes poll it, so this is also where PD notices that all have serverAuth.</summary>
    public void Get(GetAccessRequest request, PdCall<GetAccessResponse> call)
    {
        var policy = Current;
        if (policy is { IsEnabled: true, NodesHaveServerAuth: false })
        {
            call.Response.AwaitedNodes.AddRange(AwaitedNodes());
            if (call.Response.AwaitedNodes.Count == 0)
            {
                // The smallest step, so that a newer policy that PD has lost in a reset still replaces this one.
                policy = new AccessPolicy(policy) { NodesHaveServerAuth = true, Version = policy.Version + 1 };
                call.Events.Add(policy);
            }
        }

        if (!request.HasKnownVersion || request.KnownVersion != policy.Version)
            call.Response.Policy = policy;
        call.Response.Sizes.Add(_sizes.Of(policy, call.Now));
    }

    public void Restore(RestoreAccessRequest request, PdCall<GetAccessResponse> call)
    {
        call.Response.Policy = Current;
        if (request.Policy is { } policy && policy.ClusterId == cluster.Id && policy.Version > Current.Version)
            call.Events.Add(call.Response.Policy = policy);
    }

    public void Update(ChangeAccessRequest request, PdCall<ChangeAccessResponse> call)
    {
        var next = Current.Clone();
        var problem = request.ChangeCase switch
        {
            Change.Grant => Add(next, request.Grant),
            Change.Revoke => Revoke(next, request.Revoke),
            Change.RemoveUser => RemoveUser(next, request.RemoveUser),
            Change.Enable => Switch(next, request.Enable),
            Change.Limit => SetLimit(next, request.Limit),
            Change.Restore => RestoreGrants(next, request),
            _ => "the request names no change",
        };
        if ((problem ?? CheckUsable(next, request.RequestedBy)) is { } reason)
        {
            call.FailInvalid(reason);
            return;
        }

        if (next.IsEnabled && !Current.IsEnabled && versions.FindUnreported() is { } member)
        {
            // Clients retry after this error.
            call.Fail(ErrorType.NotBootstrapped, $"node {member.Address} has not reported its certificate yet");
            return;
        }

        if (request.CheckOnly)
            return;
        if (request.CommitsImport != 0)
            imports.Commit(request.CommitsImport, call);
        if (call.HasFailed)
            return;
        call.Response.Policy = next;
        if (next.Equals(Current))
            return;
        next.Version = Math.Max(next.Version + 1, (ulong)call.Wall);
        call.Events.Add(next);
    }

    private static string? CheckUsable(AccessPolicy policy, string requestedBy)
    {
        if (policy.Grants.Count + policy.Limits.Count > MaxEntries)
            return $"a cluster can have at most {MaxEntries} grants and limits";
        var admins = policy
            .Grants.Where(grant => grant.Privilege == Privilege.Admin)
            .Select(grant => grant.User)
            .ToList();
        if (!policy.IsEnabled || (requestedBy.Length > 0 ? admins.Contains(requestedBy) : admins.Count > 0))
            return null;
        return requestedBy.Length > 0
            ? $"this would lock you out: while access control is on, user {requestedBy} needs the grant admin. "
                + $"Give it with tkv ctl user grant {requestedBy} admin, or let another administrator make the change"
            : "while access control is on, at least one user needs the grant admin";
    }

    private string? RestoreGrants(AccessPolicy policy, ChangeAccessRequest request)
    {
        var own = new Grant { User = request.RequestedBy, Privilege = Privilege.Admin };
        var current = OthersIn(policy);
        if (current.Count > 0 && !current.SetEquals(OthersIn(request.Restore)))
            return "the cluster has other grants, which tkv ctl user list shows";
        var isEnabled = policy.IsEnabled || request.Restore.IsEnabled;
        var grants = request.Restore.Grants.Where(grant => !request.CheckOnly || grant.Keyspace.Length == 0).ToList();
        if (isEnabled && own.User.Length > 0)
            grants.Add(own);
        return Add(policy, grants) ?? Switch(policy, isEnabled);

        // A keyspace may have another id in this cluster.
        HashSet<Grant> OthersIn(AccessPolicy source) =>
            [.. source.Grants.Select(grant => new Grant(grant) { KeyspaceId = 0 }).Except([own])];
    }

    private string? Add(AccessPolicy policy, params IEnumerable<Grant> given)
    {
        var grants = given.Select(grant => grant.Clone()).ToList();
        foreach (var grant in grants)
        {
            if (Complete(grant) is { } reason)
                return reason;
        }

        var all = policy
            .Grants.Concat(grants)
            .Distinct()
            .OrderBy(g => g.User, StringComparer.Ordinal)
            .ThenBy(g => g.Privilege)
            .ThenBy(g => g.KeyspaceId)
            .ToList();
        policy.Grants.Clear();
        policy.Grants.AddRange(all);
        return null;
    }

    /// <summary>
    /// Refuses a grant that the user doesn't have, because a misspelled name would leave the real one in place.
    /// </summary>
    private string? Revoke(AccessPolicy policy, Grant given)
    {
        var grant = given.Clone();
        if (Complete(grant) is { } reason)
            return reason;
        var held = policy.Grants.Where(g => g.User == grant.User).Select(Describe).ToList();
        if (policy.Grants.Remove(grant))
            return null;
        if (held.Count == 0)
            return $"user {grant.User} has no grants";
        return $"user {grant.User} does not have the grant {Describe(grant)}, but {string.Join(", ", held)}";
    }

    private static string? RemoveUser(AccessPolicy policy, string user)
    {
        var held = policy.Grants.Where(grant => grant.User == user).ToList();
        held.ForEach(grant => policy.Grants.Remove(grant));
        return held.Count == 0 ? $"user {user} has no grants" : null;
    }

    private string? Switch(AccessPolicy policy, bool isEnabled)
    {
        policy.IsEnabled = isEnabled;
        if (!isEnabled)
        {
            policy.NodesHaveServerAuth = false;
            return null;
        }

        if (MixesKeyspaces)
            return $"access control {NeedsOwnRegions}";
        var lacking = versions
            .LastReports()
            .Where(node => node.Report is { HasServerAuth: true, ServerAuth: false })
            .Select(node => node.Address)
            .ToList();
        if (lacking.Count > 0)
            return $"access control would cut off {string.Join(", ", lacking)}: "
                + "first give each node a certificate with extendedKeyUsage = serverAuth, clientAuth";
        policy.NodesHaveServerAuth |= !AwaitedNodes().Any();
        return null;
    }

    /// <summary>Returns the nodes whose certificates lack serverAuth, or are unknown.</summary>
    private IEnumerable<string> AwaitedNodes() =>
        versions.LastReports().Where(node => node.Report is not { ServerAuth: true }).Select(node => node.Address);

    private string? SetLimit(AccessPolicy policy, KeyspaceLimit change)
    {
        if (change.Keyspace == KeyspaceKeys.NoKeyspace)
            return "transactions without a keyspace cannot be limited";
        if (keyspaces.Find(change.Keyspace) is not { } keyspace)
            return $"there is no keyspace named {change.Keyspace}";
        if (change.MaxBytes is > 0 and < MinSizeLimit)
            return "a size limit must be at least 1 MiB";
        if (change.MaxBytes > 0 && MixesKeyspaces)
            return $"a size limit {NeedsOwnRegions}";
        var limit = policy.Limits.FirstOrDefault(l => l.KeyspaceId == keyspace.Id) ?? new KeyspaceLimit();
        policy.Limits.Remove(limit);
        limit.MergeFrom(change);
        limit.KeyspaceId = keyspace.Id;
        if (limit.MaxBytes == 0)
            limit.ClearMaxBytes();
        if (limit.RequestsPerSecond == 0)
            limit.ClearRequestsPerSecond();
        if (limit.HasMaxBytes || limit.HasRequestsPerSecond)
            policy.Limits.Insert(policy.Limits.Count(l => l.KeyspaceId < keyspace.Id), limit);
        return null;
    }

    /// <summary>Sets the id of a grant's keyspace.</summary>
    /// <returns>Why the grant is invalid; null if it is valid.</returns>
    private string? Complete(Grant grant)
    {
        var keyspace = keyspaces.Find(grant.Keyspace);
        grant.KeyspaceId = keyspace?.Id ?? 0;
        return (grant.Privilege, grant.Keyspace) switch
        {
            _ when !IsName(grant.User) =>
                $"a user's name has 1 to {MaxNameLength} characters, without slashes, control characters, "
                    + "or spaces at its ends",
            (Privilege.Read or Privilege.Write, "") => $"the grant {Describe(grant)} needs a keyspace",
            (Privilege.Read or Privilege.Write, KeyspaceKeys.NoKeyspace) when cluster.ApiVersion == APIVersion.V2 =>
                "transactions without a keyspace need the grant admin",
            (Privilege.Read or Privilege.Write, var name) => keyspace is null
                ? $"there is no keyspace named {name}"
                : null,
            (Privilege.Monitor or Privilege.Admin, "") => null,
            (Privilege.Monitor or Privilege.Admin, _) =>
                "the grants monitor and admin are for the whole cluster, and take no keyspace",
            _ => "the grants are read, write, monitor and admin",
        };
    }

    private static string Describe(Grant grant) =>
        grant.Privilege.ToString().ToLowerInvariant() + (grant.Keyspace.Length > 0 ? $" on {grant.Keyspace}" : "");
}
