namespace TiKvActors.Cluster.Access;

/// <summary>Which callers may make a call.</summary>
internal enum AccessLevel
{
    /// <summary>Only nodes. This is the default, so it applies to every call that has not been classified.</summary>
    Node,

    Admin,

    Monitor,

    /// <summary>Users who may write to the keyspace.</summary>
    Write,

    /// <summary>Users who may read the keyspace.</summary>
    Read,

    /// <summary>Users with any grant.</summary>
    User,

    /// <summary>Every caller with a trusted certificate.</summary>
    Anyone,
}

/// <summary>The permission that a call requires.</summary>
/// <param name="Keyspace">
/// The id of the keyspace, for <see cref="AccessLevel.Read"/> and <see cref="AccessLevel.Write"/>.
/// </param>
internal readonly record struct Permission(AccessLevel AccessLevel, uint Keyspace = 0);
