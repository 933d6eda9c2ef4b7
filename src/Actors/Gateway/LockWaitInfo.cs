using Akka.Actor;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol.Deadlockpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Peers;

namespace TiKvActors.Actors.Gateway;

/// <summary>
/// Handles <c>GetLockWaitInfo</c>: returns which transactions wait for which locks, in the regions that this store
/// leads.
/// </summary>
internal static class LockWaitInfo
{
    /// <param name="peers">This store's peers; null if the store does not serve.</param>
    /// <param name="timeout">
    /// How long to wait for each peer. A peer that does not respond in time, for example while it recovers, is omitted.
    /// </param>
    public static async Task<GetLockWaitInfoResponse> RunAsync(PeerRouter? peers, TimeSpan timeout)
    {
        var waits = await Task.WhenAll((peers?.PeersWithLockWaits ?? []).Select(peer => WaitsAsync(peer, timeout)));
        return new GetLockWaitInfoResponse { Entries = { waits.SelectMany(w => w) } };
    }

    private static async Task<IReadOnlyList<WaitForEntry>> WaitsAsync(IActorRef peer, TimeSpan timeout)
    {
        try
        {
            return (await peer.Ask<PeerStatus>(PeerMessage.GetStatus.Instance, timeout)).WaitsForLocks;
        }
        catch (AskTimeoutException)
        {
            return [];
        }
    }
}
