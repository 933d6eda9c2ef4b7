using Akka.Actor;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;

namespace TiKvActors.Actors.Regions;

/// <summary>Asks the leader of a region to transfer the leadership to another peer.</summary>
internal sealed class LeaderTransfer : TransferLeaderRequest
{
    private readonly TaskCompletionSource<string?> _response = new(TaskCreationOptions.RunContinuationsAsynchronously);

    private LeaderTransfer(PeerStatus from, MetaPeer to)
        : base(
            new Context
            {
                RegionId = from.Region.Id,
                RegionEpoch = from.Region.RegionEpoch,
                Peer = from.Self,
            },
            TimeSpan.MaxValue
        ) => To = to;

    public override MetaPeer To { get; }

    /// <returns>Null if the transfer has started, otherwise the reason why not.</returns>
    public static async Task<string?> StartAsync(IActorRef peer, ulong toStoreId, TimeSpan timeout)
    {
        try
        {
            var status = await peer.Ask<PeerStatus>(PeerMessage.GetStatus.Instance, timeout).ConfigureAwait(false);
            if (status.Region.PeerOn(toStoreId) is not { } to)
                return $"region {status.Region.Id} has no peer on store {toStoreId}";
            var transfer = new LeaderTransfer(status, to);
            peer.Tell(new PeerMessage.Submit([transfer]), ActorRefs.NoSender);
            return await transfer._response.Task.WaitAsync(timeout).ConfigureAwait(false);
        }
        catch (Exception e) when (e is AskTimeoutException or TimeoutException)
        {
            return $"the peer did not respond within {timeout.TotalSeconds:0.#} s";
        }
    }

    public override void Succeed() => _response.TrySetResult(null);

    public override void Fail(Error error) => _response.TrySetResult(error.Message);
}
