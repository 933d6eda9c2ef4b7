using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;

namespace TiKvActors.Actors.Tests.Harness;

/// <summary>Addresses requests to peers, and moves a region's leadership.</summary>
internal static class LeadershipExtensions
{
    /// <summary>
    /// Moves the leadership of a key's region to the peer on <paramref name="to"/>, or to any other peer if it is null.
    /// Completes when that peer leads.
    /// </summary>
    public static Task<TestCluster.Leadership> MoveLeadershipAsync(
        this TestCluster cluster,
        string key,
        TestNode? to = null
    ) => cluster.MoveLeadershipAsync(TestClient.RegionKey(key), to);

    /// <inheritdoc cref="MoveLeadershipAsync(TestCluster, string, TestNode?)"/>
    public static async Task<TestCluster.Leadership> MoveLeadershipAsync(
        this TestCluster cluster,
        ByteString regionKey,
        TestNode? to = null
    )
    {
        var before = await cluster.LeaderOfAsync(regionKey);
        var target = before.Status.Region.Peers.First(p =>
            to is null ? p.Id != before.Status.Self.Id : p.StoreId == to.StoreId
        );
        return await Eventually.NotNullAsync(
            async () =>
            {
                var now = await cluster.LeaderOfAsync(regionKey);
                if (now.Status.Self.Id == target.Id)
                    return now;
                // Request the transfer again each time. An accepted transfer has only begun, and it times out if the
                // target lags or restarts.
                now.AskToTransfer(target);
                return null;
            },
            $"peer {target.Id} leads region {before.Status.Region.Id}"
        );
    }

    /// <summary>Returns the context of a request to this peer.</summary>
    public static Context NewContext(this PeerStatus peer, APIVersion api = APIVersion.V1) =>
        new()
        {
            ApiVersion = api,
            RegionId = peer.Region.Id,
            RegionEpoch = peer.Region.RegionEpoch,
            Peer = peer.Self,
        };

    /// <summary>Requests a leader transfer once, and does not wait for the result.</summary>
    public static void AskToTransfer(this TestCluster.Leadership now, Protocol.Metapb.Peer target)
    {
        if (now.Node.IsRunning && now.Node.Tikv.Store?.Router.Find(now.Status.Region.Id) is { } peer)
            peer.Tell(new PeerMessage.Submit([new Request(now.Status, target)]), ActorRefs.NoSender);
    }

    private sealed class Request(PeerStatus from, Protocol.Metapb.Peer to)
        : TransferLeaderRequest(from.NewContext(), TimeSpan.MaxValue)
    {
        public override Protocol.Metapb.Peer To => to;

        public override void Succeed() { }

        public override void Fail(Protocol.Errorpb.Error error) { }
    }
}
