using TiKvActors.Protocol;

namespace TiKvActors.WebConsole.Cluster;

/// <summary>
/// The actor system of the application that serves the console. It works without the database. Addresses are host:port.
/// Thread-safe.
/// </summary>
internal interface IApplicationSystem
{
    string Name { get; }

    /// <summary>Whether the system is also a node (<c>shareActorSystem</c>), in the database's cluster.</summary>
    bool IsNode { get; }

    /// <summary>The types of entities for which this instance has a shard region or a proxy.</summary>
    IReadOnlyList<string> EntityTypes { get; }

    /// <returns>Null if the system has no cluster.</returns>
    ClusterStateResponse? ListMembers();

    /// <returns>Why the change was refused; empty if it has started.</returns>
    string ChangeMember(ClusterChangeRequest request);

    Task<ApplicationSingleton[]> ListSingletonsAsync();

    Task<IReadOnlyList<MemberShards>> ListShardsAsync();

    /// <summary>Finds an entity without starting it or its shard.</summary>
    /// <returns>Null if the type is unknown, or its message extractor finds no shard for the id.</returns>
    Task<EntityPlace?> FindEntityAsync(string type, string id);
}

/// <summary>A cluster singleton of the application.</summary>
/// <param name="Path">The path of its manager.</param>
/// <param name="Role">Empty if it may run on every member.</param>
/// <param name="Member">Where it runs; null if it doesn't respond.</param>
internal sealed record ApplicationSingleton(string Path, string Role, string? Member);

/// <summary>The shards that one member has of a type of entities.</summary>
/// <param name="Shards">Null if the member doesn't respond.</param>
public sealed record MemberShards(string TypeName, string Member, long? Shards, long Entities);

/// <summary>Where an entity lives.</summary>
/// <param name="Member">The member that has the shard; null if none of those that respond has it.</param>
/// <param name="IsRunning">Null if there was no response.</param>
internal sealed record EntityPlace(string Shard, string? Member, bool? IsRunning);
