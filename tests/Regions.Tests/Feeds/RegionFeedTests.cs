using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions.Feeds;

namespace TiKvActors.Regions.Tests.Feeds;

public sealed class RegionFeedTests
{
    /// <summary>
    /// The applier's thread can run between the hub's reading of its queue and of the safe timestamp. The simulation
    /// can't do that.
    /// </summary>
    [Fact]
    public void Progress_waits_for_the_writes_that_the_peer_has_applied()
    {
        var region = new Region
        {
            Id = 1,
            RegionEpoch = new RegionEpoch { Version = 1 },
        };
        var progress = new ReadProgress(new() { Id = 2 });
        var feed = new RegionFeed(region, appliedIndex: 5, progress);
        using var reader = new EventRowReader(null, APIVersion.V2);
        Apply(index: 6, safeTs: 60);

        feed.Resolve(onlyPrompt: false);
        Assert.Equal(0UL, feed.ResolvedTs);

        // A feed that is always one batch behind still advances.
        Apply(index: 7, safeTs: 70);
        Assert.Null(feed.Publish(new AppliedBatch(region, After: 5, AppliedIndex: 6, [], null), reader));
        feed.Resolve(onlyPrompt: false);
        Assert.Equal(60UL, feed.ResolvedTs);

        void Apply(ulong index, ulong safeTs)
        {
            progress.Publish(region, term: 1, leaderId: 2, index);
            progress.Learn(new ReadState { AppliedIndex = index, SafeTs = safeTs });
        }
    }
}
