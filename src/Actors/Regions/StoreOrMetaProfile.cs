using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions;

namespace TiKvActors.Actors.Regions;

/// <summary>What differs between a store and a meta group member, which is a store with one region.</summary>
/// <param name="NameOf">Returns the name of a store or member, for the log and for the lost-write detector.</param>
/// <param name="GroupId">Returns the meta group's id; 0 for a store, or if the group is not known.</param>
/// <param name="UsesReserve">Whether replication continues on a full disk.</param>
internal sealed record StoreOrMetaProfile(
    StoreIdent Ident,
    StoreCounters Counters,
    string PeerDispatcher,
    Func<ulong, string> NameOf,
    Func<ulong> GroupId,
    bool UsesReserve = false
);
