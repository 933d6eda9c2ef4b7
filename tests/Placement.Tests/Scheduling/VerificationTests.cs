using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using Verdict = TiKvActors.Protocol.RegionVerification.Types.Verdict;

namespace TiKvActors.Placement.Tests.Scheduling;

/// <summary>Tests how PD compares replicas, what it reports, and which replicas it replaces.</summary>
public sealed class VerificationTests
{
    private const string ThreeStores = "store 1\nstore 2\nstore 3\n";

    private static readonly TimeSpan _minute = TimeSpan.FromMinutes(1);

    private SimulatedCluster _cluster = null!;

    private ulong First => _cluster.RegionIds[0];

    [Theory]
    [InlineData(80, 60)]
    [InlineData(480, 10)]
    public void Patrol_reads_only_so_many_bytes_in_a_second(int mebibytes, int regions)
    {
        Start(ThreeStores + $"region 1 2 3 times=60 size={mebibytes}", interval: _minute);
        _cluster.Run(10 * _minute);
        Assert.InRange(_cluster.Verified.Count, regions - 2, regions + 1);
    }

    [Fact]
    public void Patrol_verifies_each_region_once_in_an_interval()
    {
        Start(ThreeStores + "region 1 2 3 times=4", interval: 4 * _minute);
        _cluster.Run(8.5 * _minute);
        Assert.Equal(8, _cluster.Verified.Count);
        Assert.All(_cluster.Verified.Chunk(4), round => Assert.Equal(_cluster.RegionIds, round.Order()));
        Assert.Empty(Warnings());

        Succeeds(Ask<ChangeSettingResponse>(new ChangeSettingRequest { Name = "verify-interval", Value = "0" }));
        _cluster.Run(10 * _minute);
        Assert.Equal(8, _cluster.Verified.Count);
    }

    [Fact]
    public void Difference_is_found_and_reported_but_no_replica_is_replaced_or_moved()
    {
        Start(ThreeStores + "region 1 2 3 times=4 size=96", interval: 4 * _minute, "balance-region", "balance-leader");
        foreach (var id in _cluster.RegionIds)
            _cluster.Diverge(id, 3, content: 7);
        _cluster.Run(5 * _minute);
        _cluster.StartStore(4);
        _cluster.RestartPd();

        Assert.Equal(_cluster.RegionIds, RegionsWith(RegionProblem.InconsistentPeer));
        Assert.StartsWith(
            $"region {First}: its replicas differ: stores 1, 2 against store 3. ",
            Warnings()[0],
            StringComparison.Ordinal
        );
        _cluster.Run(30 * _minute);
        Assert.All(_cluster.RegionIds, id => Assert.Equal("1:0 2:0 3:7", _cluster.ContentsOf(id)));

        // An operator lets the odd replicas lead, to export them. The balancer must not undo that.
        foreach (var id in _cluster.RegionIds)
            Succeeds(Ask<AddOperatorResponse>(new AddOperatorRequest { RegionId = id, LeaderStoreId = 3 }));
        _cluster.Run(5 * _minute);
        Assert.Equal("3 1 2, 3 1 2, 3 1 2, 3 1 2", _cluster.Regions);
    }

    [Fact]
    public void Difference_is_not_forgotten_while_the_odd_replica_is_silent()
    {
        Start(ThreeStores + "region 1 2 3");
        _cluster.Diverge(First, 3, content: 7);
        Assert.Equal(Verdict.Different, Verify().Verdict);
        _cluster.Kill(3);
        _cluster.Run(_minute);
        var result = Verify();
        Assert.Equal((Verdict.Incomplete, "its store is not up"), (result.Verdict, result.Replicas[2].Problem));
        Assert.Equal([First], RegionsWith(RegionProblem.InconsistentPeer));
    }

    [Fact]
    public void Difference_follows_its_keys_through_a_split()
    {
        Start(ThreeStores + "region 1 2 3");
        var parent = First;
        _cluster.Diverge(parent, 3, content: 7);
        Verify();
        _cluster.Split(parent, "m");
        _cluster.Diverge(parent, 3, content: 0);
        Assert.Equal(_cluster.RegionIds, RegionsWith(RegionProblem.InconsistentPeer));
        _cluster.Run(_minute);
        Assert.Equal(_cluster.RegionIds.Where(id => id != parent), RegionsWith(RegionProblem.InconsistentPeer));
    }

    [Fact]
    public void Request_that_was_lost_is_repeated_until_the_verification_times_out()
    {
        Start(ThreeStores + "region 1 2 3");
        _cluster.LosesSteps = true;
        var lost = Verify();
        Assert.Equal(Verdict.Incomplete, lost.Verdict);
        Assert.All(lost.Replicas, r =>
            Assert.Contains("no replica has applied the entry", r.Problem, StringComparison.Ordinal)
        );

        var id = Ask<VerifyRegionResponse>(new VerifyRegionRequest { RegionId = First }).Verification.Id;
        _cluster.LosesSteps = false;
        Assert.Equal(Verdict.Equal, Verify(id).Verdict);
    }

    /// <summary>A leader that is asked again proposes another entry, and clients may write between the two.</summary>
    [Fact]
    public void Hashes_of_different_entries_are_not_compared()
    {
        Start(ThreeStores + "region 1 2 3");
        _cluster.LosesSteps = true;
        var begun = Ask<VerifyRegionResponse>(new VerifyRegionRequest { RegionId = First }).Verification;
        foreach (var (peer, index) in new[] { (0, 8ul), (0, 9ul), (1, 8ul), (1, 9ul), (2, 8ul), (2, 9ul) })
        {
            var replica = new ReplicaHash { Peer = begun.Region.Peers[peer], Hash = index };
            Ask<ReportHashResponse>(
                new ReportHashRequest
                {
                    VerificationId = begun.Id,
                    Index = index,
                    Region = begun.Region,
                    Replica = replica,
                }
            );
        }

        Assert.True(Verify(begun.Id) is { Verdict: Verdict.Equal, Index: 9 });
    }

    [Theory]
    [InlineData("", "1:7 2:7 3:7", 2)]
    [InlineData("store 4\nstore 5\n", "3:7 4:7 5:7", 3)]
    public void Administrator_can_keep_the_odd_replica_and_replace_the_majority(
        string more,
        string contents,
        int fewestVoters
    )
    {
        Start(ThreeStores + more + "region 1 2 3");
        _cluster.Diverge(First, 3, content: 7);
        Verify();
        Succeeds(Replace(1, 2));
        _cluster.Run(_minute);
        Assert.Equal(contents, _cluster.ContentsOf(First));
        Assert.Equal(fewestVoters, _cluster.FewestVoters);
        Assert.Empty(Warnings());
    }

    [Fact]
    public void Choice_that_would_leave_no_good_voter_is_refused()
    {
        Start(ThreeStores + "store 4\nregion 1 2 3");
        _cluster.LosesSteps = true;
        _cluster.Break(First, 3, isNoticed: true);
        Assert.Contains("no good voter", Replace(1, 2, 3).Header.Error.Message, StringComparison.Ordinal);
        Assert.Contains("no good voter", Replace(1, 2).Header.Error.Message, StringComparison.Ordinal);
        Assert.Contains("no replica on store 4", Replace(4).Header.Error.Message, StringComparison.Ordinal);
        Assert.Contains("name the stores", Replace().Header.Error.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("", "1:0 2:0 3:0", 2)]
    [InlineData("store 4\n", "2:0 3:0 4:0", 3)]
    public void Damaged_replica_is_replaced_and_its_store_stays_reported(string more, string contents, int fewestVoters)
    {
        Start(ThreeStores + more + "region 1 2 3");
        _cluster.Break(First, 1, isNoticed: true);
        Assert.False(_cluster.Regions.StartsWith('1'), "the damaged replica leads");
        _cluster.Run(_minute);
        Assert.Equal(contents, _cluster.ContentsOf(First));
        Assert.Equal(fewestVoters, _cluster.FewestVoters);
        Assert.Empty(RegionsWith(RegionProblem.DamagedPeer));
        Assert.StartsWith(
            "store 1 at host:1 has a damaged file and must be replaced",
            Assert.Single(Warnings()),
            StringComparison.Ordinal
        );
    }

    [Fact]
    public void All_replicas_of_a_damaged_store_are_verified_at_once()
    {
        Start(ThreeStores + "region 1 2 3 times=10");
        foreach (var id in _cluster.RegionIds[3..])
            _cluster.Break(id, 2, isNoticed: false);
        _cluster.Set(2, new StoreStats { StoreId = 2, Damage = "Corruption: found by a compaction" });
        _cluster.Run(_minute);
        Assert.All(_cluster.RegionIds, id => Assert.Equal("1:0 2:0 3:0", _cluster.ContentsOf(id)));
    }

    [Fact]
    public void Two_damaged_replicas_are_replaced_one_after_the_other()
    {
        Start(ThreeStores + "region 1 2 3");
        _cluster.Break(First, 2, isNoticed: false);
        _cluster.Break(First, 1, isNoticed: true);
        _cluster.Run(_minute);
        Assert.Equal("1:0 2:0 3:0", _cluster.ContentsOf(First));
        Assert.Equal(2, _cluster.FewestVoters);
    }

    /// <summary>Each of the three may have rows that the others have lost.</summary>
    [Fact]
    public void No_replica_is_deleted_if_the_others_turn_out_to_be_damaged_too()
    {
        Start(ThreeStores + "region 1 2 3");
        _cluster.Break(First, 1, isNoticed: false);
        _cluster.Break(First, 2, isNoticed: false);
        _cluster.Break(First, 3, isNoticed: true);
        _cluster.Run(10 * _minute);
        Assert.Equal("1:unreadable 2:unreadable 3:unreadable", _cluster.ContentsOf(First));
        Assert.Contains(Warnings(), w => w.Contains("no voter with a good copy", StringComparison.Ordinal));
    }

    [Fact]
    public void Damaged_voter_stays_while_the_region_needs_it_for_its_majority()
    {
        Start(ThreeStores + "region 1 2 3");
        _cluster.Kill(3);
        _cluster.Run(_minute);
        _cluster.Break(First, 2, isNoticed: true);
        _cluster.Run(5 * _minute);
        Assert.Equal("1:0 2:unreadable 3:0", _cluster.ContentsOf(First));
        Assert.Equal([First], RegionsWith(RegionProblem.DamagedPeer));
        Assert.Contains(Warnings(), w => w.Contains("the voter on store 3 is not up", StringComparison.Ordinal));

        _cluster.StartStore(3);
        _cluster.Run(_minute);
        Assert.Equal("1:0 2:0 3:0", _cluster.ContentsOf(First));
    }

    [Fact]
    public void Store_that_damages_the_new_replica_too_gets_no_third_one()
    {
        Start(ThreeStores + "region 1 2 3");
        _cluster.Break(First, 2, isNoticed: true);
        _cluster.Run(_minute);
        _cluster.Break(First, 2, isNoticed: true);
        _cluster.Run(5 * _minute);
        Assert.Equal("1:0 2:unreadable 3:0", _cluster.ContentsOf(First));
        Assert.Contains(Warnings(), w => w.Contains("the store itself must be replaced", StringComparison.Ordinal));

        _cluster.StartStore(4);
        _cluster.Run(_minute);
        Assert.Equal("1:0 3:0 4:0", _cluster.ContentsOf(First));
    }

    [Fact]
    public void Replica_on_a_failing_disk_is_reported_until_it_can_be_read_again()
    {
        Start(ThreeStores + "store 4\nregion 1 2 3", interval: _minute);
        _cluster.Break(First, 2, isNoticed: false, "IO error: Input/output error");
        _cluster.Run(5 * _minute);
        Assert.StartsWith(
            $"region {First}: its replica cannot be read on store 2. ",
            Assert.Single(Warnings()),
            StringComparison.Ordinal
        );
        Assert.Equal([First], RegionsWith(RegionProblem.DamagedPeer));
        _cluster.MendDisks();
        _cluster.Run(2 * _minute);
        Assert.Empty(Warnings());
        Assert.Equal(0, _cluster.Steps);
    }

    private void Start(string description, TimeSpan interval = default, params string[] schedulers) =>
        _cluster = new SimulatedCluster(description, new SchedulingConfig { VerifyInterval = interval }, schedulers);

    private T Ask<T>(IPdRequest request)
        where T : IPdResponse
    {
        request.Header = _cluster.Header;
        return _cluster.Ask<T>(request);
    }

    private static void Succeeds(IPdResponse response) => Assert.Null(response.Header.Error);

    /// <summary>Verifies the first region, and lets time pass until there is a decision.</summary>
    private RegionVerification Verify(ulong id = 0)
    {
        while (true)
        {
            var result = Ask<VerifyRegionResponse>(
                new VerifyRegionRequest { RegionId = First, VerificationId = id }
            ).Verification;
            if (result.Verdict != Verdict.Running)
                return result;
            Assert.True(id == 0 || id == result.Id, "PD has forgotten the verification");
            id = result.Id;
            _cluster.Run(TimeSpan.FromSeconds(1));
        }
    }

    private ReplaceReplicasResponse Replace(params ulong[] stores) =>
        Ask<ReplaceReplicasResponse>(new ReplaceReplicasRequest { RegionId = First, StoreIds = { stores } });

    private List<string> Warnings() =>
        [
            .. Ask<GetStoreStatusResponse>(new GetStoreStatusRequest())
                .Replication.Warnings.Where(w => !w.StartsWith("PD's state", StringComparison.Ordinal)),
        ];

    private ulong[] RegionsWith(RegionProblem problem) =>
        [
            .. Ask<ListRegionsResponse>(new ListRegionsRequest { Problem = problem })
                .Regions.Select(r => r.Region.Id)
                .Order(),
        ];
}
