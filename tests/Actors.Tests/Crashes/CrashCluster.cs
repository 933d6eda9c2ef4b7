using Akka.Actor;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Actors.Tests.Regions;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Rows;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;
using TiKvActors.Storage;
using Peer = TiKvActors.Protocol.Metapb.Peer;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Actors.Tests.Crashes;

/// <summary>The operation or fault by which a test makes a node reach a fail point.</summary>
internal enum Trouble
{
    /// <summary>No fault, only the load: writes, swaps, reads, compaction.</summary>
    None,

    /// <summary>A node shuts down normally and starts again.</summary>
    Restart,

    /// <summary>
    /// A node is unavailable for so long that it needs entries that are no longer in the leader's memory.
    /// </summary>
    ShortAbsence,

    /// <summary>A node is unavailable for so long that it needs a snapshot.</summary>
    LongAbsence,

    /// <summary>Like <see cref="Trouble.LongAbsence"/>, but reading a chunk of the snapshot fails once.</summary>
    FailedPull,

    Split,

    /// <summary>
    /// A region is split, and one of its peers fails after it has applied the split, but before it has told its store.
    /// </summary>
    SplitWhosePeerFails,

    /// <summary>A region gets a peer on another store and loses one.</summary>
    Move,

    /// <summary>A peer cannot write its rows.</summary>
    FailedPeer,
}

/// <summary>
/// A cluster of four nodes, with three replicas of each region. Every node may crash, except the first one, which runs
/// PD.
/// </summary>
public sealed class CrashCluster : IAsyncLifetime
{
    // Tests in which a follower is unavailable or a peer moves write to the region of these keys. Tests of splits use
    // SplitLetters, in another region.
    private const string Letters = "abc";
    private const string SplitLetters = "mn";

    private TestCluster _cluster = null!;
    private int _loads;
    private string _splitKey = "";
    private ulong _lastPeerId = 1_000_000;

    private IEnumerable<TestNode> Mortal => _cluster.Nodes.Where(n => n.Number != 1);

    public async ValueTask InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync(
            4,
            """
            tikv.pd { initial-stores = 3, remove-extra-replica = off }
            tikv.region.log-limit = 48 KiB
            tikv.internal.region { log-compaction-threshold = 8 KiB, catch-up-log-limit = 48 KiB }
            tikv.internal.raft.cached-log-size = 2 KiB
            tikv.internal.store { peer-restart-backoff = 50ms, engine-restart-backoff = 50ms }
            tikv.internal.snapshot.chunk-timeout = 1s
            tikv.storage.snapshot-chunk-size = 16 KiB
            tikv.internal.gateway.attempt-timeout = 500ms
            """
        );
        _cluster.Client.Asks = n => n.Number == 1;
        await _cluster.Client.SplitAsync("k");
    }

    public async ValueTask DisposeAsync() => await _cluster.DisposeAsync();

    /// <summary>
    /// Crashes a node at one fail point, and at another one while it restarts, if <paramref name="second"/> names one.
    /// </summary>
    internal async Task CrashAsync(string first, string? second)
    {
        var trouble = CrashPoints.All[first];
        await using var load = await BeginAsync(trouble);
        var crash = Crash.At(first, [.. Mortal]);
        await BringAboutAsync(trouble, load, crash);
        var next = await crash.RestartAsync(second);
        if (next is not null)
        {
            await next.HappensAsync();
            await next.RestartAsync();
        }

        await EndAsync(load);
    }

    private async Task<WriteLoad> BeginAsync(Trouble trouble)
    {
        var isSplit = trouble is Trouble.Split or Trouble.SplitWhosePeerFails;
        // After a short absence, a peer must find all missing entries in the leader's log, so few bytes are written.
        var (writers, bytes) = trouble == Trouble.ShortAbsence ? (1, 100) : (2, 1000);
        var load = new WriteLoad(
            _cluster.Client,
            writers,
            bytes,
            isSplit ? SplitLetters : Letters,
            name: $"-{++_loads}",
            swaps: true
        );
        await load.ProgressAsync(20);
        _splitKey = $"n-{_loads % 8}-{_loads}";
        await LeaderIsMortalAsync(trouble, () => false);
        return load;
    }

    private async Task BringAboutAsync(Trouble trouble, WriteLoad load, Crash crash)
    {
        for (var round = 0; round < 3 && !crash.HasHappened; round++)
        {
            await LeaderIsMortalAsync(trouble, () => crash.HasHappened);
            switch (trouble)
            {
                case Trouble.None:
                    break;
                case Trouble.Restart:
                    await LeaveAsync(load, crash, 0);
                    break;
                case Trouble.ShortAbsence:
                    await LeaveAsync(load, crash, 15, load.Pause);
                    break;
                case Trouble.LongAbsence:
                    await LeaveAsync(load, crash, 80);
                    break;
                case Trouble.FailedPull:
                    OneFailure.At(StoreFailPoints.ChunkRead, Mortal);
                    await LeaveAsync(load, crash, 80);
                    break;
                case Trouble.Split:
                    await _cluster.Client.SplitAsync(_splitKey, () => crash.HasHappened);
                    break;
                case Trouble.SplitWhosePeerFails:
                    OneFailure.At(RegionFailPoints.SplitApplied, Mortal);
                    await _cluster.Client.SplitAsync(_splitKey, () => crash.HasHappened);
                    break;
                case Trouble.Move:
                    await MoveAsync(crash);
                    break;
                case Trouble.FailedPeer:
                    OneFailure.At(FailPoints.DataWrite, Mortal);
                    break;
            }

            if (trouble is Trouble.None or Trouble.FailedPeer)
                break;
            await EventuallyOr(crash, () => false, TimeSpan.FromSeconds(5));
            load.Resume();
        }

        await crash.HappensAsync();
    }

    private async Task EndAsync(WriteLoad load)
    {
        await load.ProgressAsync(20);
        await load.StopAsync();
        foreach (var node in Mortal)
        {
            foreach (
                var point in new[] { StoreFailPoints.ChunkRead, RegionFailPoints.SplitApplied, FailPoints.DataWrite }
            )
                node.Tikv.FailPoints.Clear(point);
        }

        await EveryReplicaIsEqualAsync();
        await load.EveryAcknowledgedWriteIsThereAsync();
        // Delete all rows, so that the snapshots in the next test contain only that test's rows.
        var start = TestClient.Key(Letters[..1]);
        var end = TestClient.Key("z");
        await _cluster.Client.SendAsync<RawDeleteRangeResponse>(() =>
            new RawDeleteRangeRequest { StartKey = start, EndKey = end }
        );
    }

    /// <summary>Moves the leadership to a node that may die, because only leaders reach some fail points.</summary>
    private Task LeaderIsMortalAsync(Trouble trouble, Func<bool> pointless)
    {
        var key = trouble is Trouble.Split or Trouble.SplitWhosePeerFails ? _splitKey : "a";
        return Eventually.TrueAsync(
            async () =>
            {
                if (pointless())
                    return true;
                var leader = await _cluster.LeaderOfAsync(key);
                if (leader.Node.Number != 1)
                    return true;
                if (
                    leader.Status.Region.Peers.FirstOrDefault(p =>
                        p.Role == PeerRole.Voter && Mortal.Any(n => n.IsRunning && n.StoreId == p.StoreId)
                    ) is
                    { } target
                )
                    leader.AskToTransfer(target);
                return false;
            },
            $"the leader of \"{key}\" may die"
        );
    }

    /// <summary>
    /// Checks that all replicas of a region have the same data at the same applied index, and that no other store has
    /// any of it.
    /// </summary>
    private async Task EveryReplicaIsEqualAsync()
    {
        var last = "";
        try
        {
            await Eventually.TrueAsync(() => (last = Difference()) == "", "all replicas are equal");
        }
        catch (TimeoutException e)
        {
            throw new TimeoutException($"{e.Message}: {last}");
        }
    }

    private string Difference()
    {
        var replicas = new Dictionary<ulong, List<(int Node, Region Region, ulong Applied, RangeChecksum Sum)>>();
        foreach (var node in _cluster.Nodes)
        {
            if (node.Tikv.Engines is not { } engines)
                return $"node {node.Number} does not serve";
            var rows = 0ul;
            foreach (var state in engines.Data.ReadRegionStates().Where(s => s.Region.Id != MetaRegion.Id))
            {
                using var snapshot = engines.Data.NewSnapshot();
                var region = snapshot.ReadRegionState(state.Region.Id)!.Region;
                var apply = snapshot.ReadApplyState(state.Region.Id);
                if (state.State == PeerState.Tombstone && apply is null)
                    continue;
                if (state.State != PeerState.Normal)
                    return $"region {region.Id} on node {node.Number} is {state.State}";
                if (!replicas.TryGetValue(region.Id, out var all))
                    replicas.Add(region.Id, all = []);
                var sum = snapshot.Checksum(region.StartKey.Span, region.EndKey.Span);
                rows += sum.TotalKvs;
                all.Add((node.Number, region, apply!.AppliedIndex, sum));
            }

            using var whole = engines.Data.NewSnapshot();
            var found = whole.Checksum([], []).TotalKvs;
            if (found != rows)
                return $"node {node.Number} has {found} rows, its regions have {rows}";
        }

        foreach (var (id, all) in replicas)
        {
            if (
                all.Count != all[0].Region.Peers.Count
                || all.Any(r => r.Applied != all[0].Applied || r.Sum != all[0].Sum || !r.Region.Equals(all[0].Region))
            )
            {
                var seen = all.Select(r =>
                    $"node {r.Node} at {r.Applied}: {r.Sum.TotalKvs} keys {r.Sum.Crc64Xor:x}, {r.Region}"
                );
                return $"region {id}: {string.Join("; ", seen)}";
            }
        }

        return "";
    }

    // ---- troubles

    private async Task LeaveAsync(WriteLoad load, Crash crash, int writes, Action? beforeReturn = null)
    {
        // The store id of a node that has just started is not known yet. The only candidate may crash meanwhile.
        TestNode? away = null;
        await EventuallyOr(crash, async () =>
        {
            var leader = await _cluster.LeaderOfAsync("a");
            away = Mortal.FirstOrDefault(n =>
                n != leader.Node && leader.Status.Region.Peers.Any(p => p.StoreId == n.StoreId)
            );
            return away is not null;
        });
        if (away is null)
            return;
        await away.StopAsync();
        // Another node may crash while this one is unavailable. Then no majority is left.
        if (writes > 0)
            await load.ProgressAsync(writes, () => crash.HasHappened);
        beforeReturn?.Invoke();
        away.Start();
    }

    /// <summary>Moves a peer to another store. A move that an earlier crash interrupted is completed first.</summary>
    private async Task MoveAsync(Crash crash)
    {
        var added = 0ul;
        await EventuallyOr(crash, async () =>
        {
            var leader = await _cluster.LeaderOfAsync("a");
            var peers = leader.Status.Region.Peers;
            if (peers.FirstOrDefault(p => p.Role == PeerRole.Learner) is { } learner)
            {
                await ChangeAsync(leader, ConfChangeType.AddNode, learner);
            }
            else if (peers.Count > 3)
            {
                if (_cluster.Node(1).StoreId == 0)
                    return false;
                var gone = peers.First(p =>
                    p.Id != leader.Status.Self.Id && p.Id != added && p.StoreId != _cluster.Node(1).StoreId
                );
                await ChangeAsync(leader, ConfChangeType.RemoveNode, gone);
            }
            else if (added == 0)
            {
                // The store id of a node that has just started is not known yet.
                if (
                    _cluster.Nodes.FirstOrDefault(n => n.StoreId != 0 && peers.All(p => p.StoreId != n.StoreId))
                    is not { } target
                )
                    return false;
                added = ++_lastPeerId;
                await ChangeAsync(
                    leader,
                    ConfChangeType.AddLearnerNode,
                    new Peer
                    {
                        Id = added,
                        StoreId = target.StoreId,
                        Role = PeerRole.Learner,
                    }
                );
            }
            else
            {
                return true;
            }

            return false;
        });
    }

    /// <summary>Requests a change once, and does not wait for the result.</summary>
    private static async Task ChangeAsync(TestCluster.Leadership leader, ConfChangeType type, Peer peer)
    {
        if (leader.Node.Tikv.Store?.Router.Find(leader.Status.Region.Id) is not { } actor)
            return;
        var change = new MembershipChange(leader.Status, new ChangePeerRequest { ChangeType = type, Peer = peer });
        actor.Tell(new PeerMessage.Submit([change]), ActorRefs.NoSender);
        // There is no response if the node crashes.
        await Task.WhenAny(change.Done, Task.Delay(TimeSpan.FromSeconds(1)));
    }

    private static Task EventuallyOr(Crash crash, Func<Task<bool>> condition) =>
        Eventually.TrueAsync(async () => crash.HasHappened || await condition(), "the trouble is over");

    private static async Task EventuallyOr(Crash crash, Func<bool> condition, TimeSpan atMost)
    {
        var watch = System.Diagnostics.Stopwatch.StartNew();
        await Eventually.TrueAsync(
            () => crash.HasHappened || condition() || watch.Elapsed > atMost,
            "the node has had its chance"
        );
    }
}
