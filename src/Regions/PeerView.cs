using Google.Protobuf;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions;

/// <summary>What a peer knows at the moment when a request is found to be linearizable, besides the rows.</summary>
/// <param name="Region">Its range bounds scans, and its safe point bounds the timestamps that may be read.</param>
/// <param name="Cleared">Ranges without values, which a scan skips.</param>
/// <param name="AppliedIndex">The snapshot that the request reads may be ahead of it.</param>
internal record PeerView(Region Region, EmptyRangeCache? Cleared = null, ulong AppliedIndex = 0)
{
    /// <summary>Pessimistic locks that are only in the leader's memory, not in the snapshot, by region key.</summary>
    public IReadOnlyDictionary<ByteString, LockRecord>? InMemoryPessimisticLocks { get; init; }

    /// <summary>True if the snapshot certainly has no locks in the region.</summary>
    public bool HasNoLocks => Cleared?.HasNoLocks(AppliedIndex) == true;
}

/// <summary>What a leader also knows of the keys of a <see cref="LatchedRequest"/>.</summary>
/// <param name="RecentWriteFilter">Null until PD has given a new leader its first timestamp.</param>
/// <param name="KnownLocks">Null if the request has to read the locks.</param>
/// <param name="NextOwner">A request that is first in the wait queue of one of the keys.</param>
internal record LeaderView(
    Region Region,
    RecentWriteFilter? RecentWriteFilter = null,
    KnownLocks? KnownLocks = null,
    LatchedRequest? NextOwner = null
) : PeerView(Region);
