using TiKvActors.Actors.Network;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Peers;

namespace TiKvActors.Actors.Gateway;

/// <summary>
/// Handles <c>GetLockWaitInfo</c>: returns which transactions wait for which locks, in the regions that this store
/// leads.
/// </summary>
internal static class LockWaitInfoHandler
{
    /// <param name="peers">This store's peers; null if the store does not serve.</param>
    /// <param name="timeout">
    /// How long to wait for each peer. A peer that does not respond in time, for example while it recovers, is omitted.
    /// </param>
    public static async Task<GetLockWaitInfoResponse> RunAsync(PeerRouter? peers, TimeSpan timeout)
    {
        var asked = peers?.PeersWithLockWaits ?? [];
        var statuses = await Task.WhenAll(
            asked.Select(peer => peer.TryAskAsync<PeerStatus>(PeerMessage.GetStatus.Instance, timeout))
        );
        return new GetLockWaitInfoResponse { Entries = { statuses.SelectMany(s => s?.WaitsForLocks ?? []) } };
    }
}
