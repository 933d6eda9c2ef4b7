namespace TiKvActors.Client.Admin;

/// <summary>A keyspace.</summary>
/// <param name="Id">The number that is part of each of its keys.</param>
/// <param name="Name">The name by which clients open it.</param>
/// <param name="State">Whether clients can open it.</param>
/// <param name="Created">When it was created; null if it is as old as the cluster.</param>
public sealed record KeyspaceInfo(uint Id, string Name, KeyspaceState State, DateTimeOffset? Created);

/// <summary>The states of a keyspace, as in TiKV's PD.</summary>
public enum KeyspaceState
{
    /// <summary>Clients can open the keyspace.</summary>
    Enabled,

    /// <summary>Clients can't open the keyspace until it is enabled again.</summary>
    Disabled,

    /// <summary>The keyspace is disabled permanently.</summary>
    Archived,

    /// <summary>The last state, which follows <see cref="Archived"/>.</summary>
    Tombstone,
}
