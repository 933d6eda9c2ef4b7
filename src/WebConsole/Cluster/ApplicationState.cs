namespace TiKvActors.WebConsole.Cluster;

/// <summary>The actor system of the application that the node runs in. Addresses are host:port.</summary>
/// <param name="Members">Null if the system has no cluster.</param>
public sealed record ApplicationState(
    string Name,
    IReadOnlyList<ApplicationMember>? Members,
    IReadOnlyList<ApplicationSingleton> Singletons,
    IReadOnlyList<ApplicationShards> Shards
);

/// <summary>A member of the application's Akka cluster.</summary>
public sealed record ApplicationMember(
    string Address,
    string Status,
    bool IsUnreachable,
    bool IsLeader,
    IReadOnlyList<string> Roles
);

/// <summary>A cluster singleton of the application.</summary>
/// <param name="Path">The path of its manager.</param>
/// <param name="Role">Empty if it may run on every member.</param>
/// <param name="Member">Where it runs; null if it doesn't respond.</param>
public sealed record ApplicationSingleton(string Path, string Role, string? Member);

/// <summary>The shards that one member has of a type of entities.</summary>
/// <param name="Member">Null if the type's coordinator doesn't respond.</param>
public sealed record ApplicationShards(string TypeName, string? Member, int Shards, int Entities);
