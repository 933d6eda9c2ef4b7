using TiKvActors.Protocol;

namespace TiKvActors.Client.Admin;

/// <summary>What a grant allows.</summary>
public enum Privilege
{
    /// <summary>Reading and watching the keys of one keyspace.</summary>
    Read = 1,

    /// <summary>Reading, watching and writing the keys of one keyspace.</summary>
    Write = 2,

    /// <summary>Seeing the state of the cluster, which includes keys of all keyspaces, but no values.</summary>
    Monitor = 3,

    /// <summary>Everything, in all keyspaces.</summary>
    Admin = 4,
}

/// <summary>One thing that a user may do.</summary>
/// <param name="User">The common name of the user's certificate.</param>
/// <param name="Privilege">What the user may do.</param>
/// <param name="Keyspace">The name of the keyspace for reading or writing; null for the other privileges.</param>
public sealed record UserGrant(string User, Privilege Privilege, string? Keyspace = null)
{
    internal string Describe() =>
        $"{User} ({Privilege.ToString().ToLowerInvariant()}{(Keyspace is null ? "" : $" {Keyspace}")})";
}

/// <summary>The limits of a keyspace.</summary>
/// <param name="Keyspace">The keyspace's name.</param>
/// <param name="RequestsPerSecond">The requests that each store admits; null for no limit.</param>
/// <param name="MaxBytes">The size from which the keyspace accepts no more data; null for no limit.</param>
/// <param name="Bytes">PD's estimate of the size of one copy of the keyspace.</param>
public sealed record KeyspaceLimits(string Keyspace, int? RequestsPerSecond, long? MaxBytes, long Bytes);

/// <summary>The access policy of a cluster.</summary>
/// <param name="IsEnabled">Whether the grants are checked. The limits always are.</param>
/// <param name="Grants">The grants, ordered by user.</param>
/// <param name="Limits">The keyspaces that have a limit, ordered by id.</param>
public sealed record AccessInfo(bool IsEnabled, IReadOnlyList<UserGrant> Grants, IReadOnlyList<KeyspaceLimits> Limits)
{
    internal static AccessInfo Of(AccessPolicy policy, IReadOnlyDictionary<uint, ulong>? sizes = null) =>
        new(
            policy.IsEnabled,
            policy
                .Grants.Select(g => new UserGrant(g.User, (Privilege)g.Privilege, g.Keyspace is "" ? null : g.Keyspace))
                .ToList(),
            policy
                .Limits.Select(limit => new KeyspaceLimits(
                    limit.Keyspace,
                    limit.HasRequestsPerSecond ? int.CreateSaturating(limit.RequestsPerSecond) : null,
                    limit.HasMaxBytes ? long.CreateSaturating(limit.MaxBytes) : null,
                    (long)(sizes?.GetValueOrDefault(limit.KeyspaceId) ?? 0)
                ))
                .ToList()
        );
}
