using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Client.Tests.Transactions;

/// <summary>Tests how a client registers its old snapshots with PD.</summary>
public class ServiceSafePointUpdaterTests
{
    [Fact]
    public async Task Snapshot_that_is_too_old_does_not_keep_newer_ones_from_being_registered()
    {
        var time = new VirtualTime();
        var cluster = new FakeCluster { Time = time };
        await using var tikv = await cluster.ConnectAsync();
        var client = tikv.Transactions;
        var lost = await client.SnapshotAsync();
        cluster.GcSafePoint = lost.Timestamp + 1;
        var kept = await client.SnapshotAsync();
        Assert.True(kept.Timestamp > lost.Timestamp);
        for (var i = 0; i < 10; i++)
        {
            time.RunFor(TimeSpan.FromSeconds(20));
            await lost.GetAsync("a".B());
            await kept.GetAsync("a".B());
        }

        Assert.Contains(cluster.PdRequests, r =>
            r.Request is SetGCBarrierRequest barrier && barrier.BarrierTs == kept.Timestamp
        );
    }
}
