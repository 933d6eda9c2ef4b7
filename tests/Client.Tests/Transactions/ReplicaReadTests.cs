using TiKvActors.Client.Tests.Matrix;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Client.Tests.Transactions;

/// <summary>Tests which replicas a snapshot reads from. Store 1 leads both regions.</summary>
public class ReplicaReadTests
{
    private readonly VirtualTime _time = new();
    private readonly FakeCluster _cluster;

    public ReplicaReadTests()
    {
        _cluster = new FakeCluster { Time = _time };
        _cluster.SplitTxn("m");
        _cluster.PutTxn("a", "1");
        _cluster.PutTxn("x", "2");
    }

    [Theory]
    [InlineData(ReplicaRead.Leader, "n1:1")]
    [InlineData(ReplicaRead.Follower, "n2:2 n3:3")]
    [InlineData(ReplicaRead.Mixed, "n1:1 n2:2 n3:3")]
    public async Task Reads_are_spread_over_the_chosen_replicas(ReplicaRead replicaRead, string asked)
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        var snapshot = await client.SnapshotAsync(new SnapshotOptions { ReplicaRead = replicaRead });
        for (var i = 0; i < 20; i++)
        {
            Assert.Equal("1", (await snapshot.GetAsync("a".B())).S());
            Assert.Equal(["1", "2"], (await snapshot.BatchGetAsync(["a".B(), "x".B()])).Select(v => v.S()));
            Assert.Equal(2, await snapshot.ScanAsync(default, default).CountAsync());
        }

        Assert.Equal(asked, string.Join(' ', _cluster.KvRequests.Select(r => r.Address).Distinct().Order()));
        Assert.All(_cluster.KvRequests, r => Assert.Equal(r.Address != "n1:1", r.Request.Context.ReplicaRead));
    }

    [Theory]
    [InlineData("z3", "n3:3")]
    [InlineData("elsewhere", "n2:2")]
    public async Task Client_with_a_site_reads_there_or_else_from_the_fastest_one(string site, string nearest)
    {
        _cluster.OnKv = (address, _, _, _) =>
        {
            _time.Pass(TimeSpan.FromMilliseconds(address == "n2:2" ? 10 : 50));
            return Task.FromResult<IRegionResponse?>(null);
        };
        await using var tikv = await _cluster.ConnectAsync(o => o with { Site = site });
        var snapshot = await tikv.Transactions.SnapshotAsync(new SnapshotOptions { ReplicaRead = ReplicaRead.Mixed });
        for (var i = 0; i < 100; i++)
            await snapshot.GetAsync("a".B());
        Assert.InRange(_cluster.KvRequests.Count(r => r.Address == nearest), 90, 100);
    }

    [Fact]
    public async Task Stale_snapshot_needs_no_response_of_PD_if_the_last_one_is_newer()
    {
        await using var tikv = await _cluster.ConnectAsync();
        _time.Pass(TimeSpan.FromMinutes(1));
        var last = (await tikv.Transactions.SnapshotAsync()).Timestamp;
        _cluster.OnPd = (_, _, attempt) => new TaskCompletionSource<IPdResponse?>().Task.WaitAsync(attempt);
        _time.Pass(TimeSpan.FromSeconds(4));
        Assert.Equal(
            1000ul,
            (last >> 18)
                - (_time.Run(() => tikv.Transactions.StaleSnapshotAsync(TimeSpan.FromSeconds(5))).Timestamp >> 18)
        );
        Assert.ThrowsAny<TikvException>(() =>
            _time.Run(() => tikv.Transactions.StaleSnapshotAsync(TimeSpan.FromSeconds(3)))
        );
    }

    [Fact]
    public async Task Stale_snapshot_is_not_older_by_the_time_for_which_the_client_was_suspended()
    {
        await using var tikv = await _cluster.ConnectAsync();
        _time.Pass(TimeSpan.FromMinutes(1));
        var before = (await tikv.Transactions.SnapshotAsync()).Timestamp;
        _time.WallOffset = TimeSpan.FromMinutes(1);
        _cluster.PdClockOffset += TimeSpan.FromMinutes(1);
        Assert.True((await tikv.Transactions.StaleSnapshotAsync(TimeSpan.FromSeconds(5))).Timestamp > before);
    }

    [Fact]
    public async Task Stale_read_falls_back_to_the_leader_when_the_replica_is_behind()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        var snapshot = await client.SnapshotAsync(new SnapshotOptions { StaleRead = true });
        Assert.Equal("1", (await snapshot.GetAsync("a".B())).S());
        Assert.Equal([true, false], _cluster.KvRequests.Select(r => r.Request.Context.StaleRead));
        Assert.Equal("n1:1", _cluster.KvRequests.Last().Address);
        _cluster.KvRequests.Clear();
        _cluster.SafeTs = snapshot.Timestamp;
        Assert.Equal("1", (await snapshot.GetAsync("a".B())).S());
        Assert.True(Assert.Single(_cluster.KvRequests).Request.Context.StaleRead);
    }

    [Fact]
    public async Task Stale_snapshot_reads_data_of_the_given_age()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        _time.Pass(TimeSpan.FromMinutes(1));
        await client.SnapshotAsync();
        _cluster.PutTxn("a", "old");
        _time.Pass(TimeSpan.FromSeconds(10));
        _cluster.SafeTs = (await client.SnapshotAsync()).Timestamp;
        _cluster.PutTxn("a", "new");
        Assert.Equal("old", (await (await client.StaleSnapshotAsync(TimeSpan.FromSeconds(5))).GetAsync("a".B())).S());
        Assert.Equal("1", (await (await client.StaleSnapshotAsync(TimeSpan.FromSeconds(20))).GetAsync("a".B())).S());
    }

    /// <summary>One read waits for the replica. Later reads skip it for a while.</summary>
    [Fact]
    public async Task Silent_replica_is_skipped()
    {
        _cluster.OnKv = async (address, _, delivery, attempt) =>
        {
            if (address != "n2:2")
                return null;
            Assert.True(delivery.TryMarkSent());
            await Scene.NeverAsync(attempt).ConfigureAwait(false);
            return null;
        };
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        var snapshot = _time.Run(() =>
            client.SnapshotAsync(new SnapshotOptions { ReplicaRead = ReplicaRead.Follower })
        );
        for (var i = 0; i < 20; i++)
            Assert.Equal("1", _time.Run(() => snapshot.GetAsync("a".B())).S());
        Assert.Single(_cluster.KvRequests, r => r.Address == "n2:2");
        Assert.All(_cluster.KvRequests, r => Assert.IsType<GetRequest>(r.Request));
    }
}
