using Akka.Actor;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions;

namespace TiKvActors.Actors.Tests.Regions;

/// <summary>Merges regions of real nodes.</summary>
public sealed class MergeTests
{
    [Theory]
    [InlineData(null)]
    [InlineData(MergeFailPoints.MergeApplied)]
    public async Task Regions_merge_under_load_and_lose_no_write(string? failAt)
    {
        await using var cluster = await TestCluster.StartAsync(3, "tikv.internal.store.peer-restart-backoff = 50ms");
        await using var load = new WriteLoad(cluster.Client);
        await cluster.Client.SplitAsync("m");
        await load.ProgressAsync(50);
        var source = (await cluster.LeaderOfAsync("a")).Status.Region.Id;
        var failure = failAt is null ? null : OneFailure.At(failAt, cluster.Node(2));

        await Eventually.TrueAsync(
            async () =>
            {
                var left = await cluster.LeaderOfAsync("a");
                var right = await cluster.LeaderOfAsync("z");
                if (left.Status.Region.Id == right.Status.Region.Id)
                    return true;
                AskToMerge(left, right.Status.Region);
                return false;
            },
            "one region has all keys"
        );
        await load.ProgressAsync(50);
        await load.StopAsync();

        foreach (var node in cluster.Nodes)
        {
            var engine = node.Tikv.Engines!.Data;
            await Eventually.TrueAsync(
                () =>
                    engine.ReadRegionState(source) is { State: PeerState.Tombstone }
                    && engine.ReadApplyState(source) is null,
                $"the merged region's peer on node {node.Number} has ended"
            );
        }

        Assert.True(failure is null || failure.HasHappened);
        if (failAt is null)
            Assert.Single(cluster.Nodes.SelectMany(n => n.Tikv.Events.Read()), e =>
                e.Kind == NodeEvent.Types.Kind.Merge
            );
        await cluster.AllReplicasAreEqualAsync();
        await load.EveryAcknowledgedWriteIsThereAsync();
        await Eventually.TrueAsync(async () => (await cluster.Client.RegionsAsync()).Count == 1, "PD knows one region");
    }

    /// <summary>
    /// Sends the step that PD would send. It may be refused, for example because a replica is behind.
    /// </summary>
    private static void AskToMerge(TestCluster.Leadership source, Protocol.Metapb.Region target)
    {
        var services = source.Node.Tikv.Store!;
        services
            .Router.Find(source.Status.Region.Id)
            ?.Tell(
                new RegionHeartbeatResponse
                {
                    Header = new ResponseHeader { ClusterId = services.ClusterId },
                    RegionId = source.Status.Region.Id,
                    RegionEpoch = source.Status.Region.RegionEpoch,
                    TargetPeer = source.Status.Self,
                    Merge = new Merge { Target = target },
                },
                ActorRefs.NoSender
            );
    }
}
