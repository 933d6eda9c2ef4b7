using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Actors.Tests.Placement;
using TiKvActors.Cluster.Membership;
using TiKvActors.Cluster.Meta;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions;
using TiKvActors.Storage;
using Command = TiKvActors.Protocol.MetaCommand.Types;
using Role = TiKvActors.Protocol.MetaMembersResponse.Types.Role;
using Verdict = TiKvActors.Protocol.MetaMembersResponse.Types.Verdict;

namespace TiKvActors.Actors.Tests.Meta;

/// <summary>
/// Tests adding, replacing and removing meta group members while it serves requests, on nodes with real remoting and
/// directories.
/// </summary>
public sealed class MemberChangeTests : IAsyncDisposable
{
    private const string Config = """
        tikv.internal.region.log-compaction-threshold = 16 KiB
        tikv.region.log-limit = 64 KiB
        tikv.internal.meta.member-check-interval = 100ms
        tikv.internal.cluster.check-interval = 500ms
        tikv.pd.store-disconnect-time = 5s
        """;

    private TestCluster _group = new(Config);
    private long _written;

    public ValueTask DisposeAsync() => _group.DisposeAsync();

    /// <summary>
    /// The new member waits until it is added. It receives everything that was written before, and counts towards the
    /// majority.
    /// </summary>
    [Fact]
    public async Task Fourth_member_is_added_while_writes_and_PD_continue()
    {
        _group.Start();
        await WriteAsync(_group.Nodes[0], 5);
        var pd = _group.Nodes[0].System.ActorSelection("/user/tikv/pd");
        var cluster = await pd.ClusterIdAsync();
        var four = _group.Add(4);
        four.Start();
        await Eventually.TrueAsync(() => four.Tikv.Membership.Claim.IsGiven, "the new node finds the group complete");
        Assert.Null(four.Tikv.Engines!.MetaMembership);

        var add = MemberActions.Add(4, four.Tikv.Address);
        Assert.Equal(Verdict.Accepted, (await AskAsync(_group.Nodes[1], add)).Verdict);
        await BecomesAsync(4, Role.Voter, async () =>
        {
            await WriteAsync(_group.Nodes[2], 1);
            await pd.AllocateIdAsync(cluster);
        });
        // A retried request is accepted, too, whichever node receives it.
        var again = await AskAsync(four, add);
        Assert.Equal((Verdict.Accepted, 4), (again.Verdict, again.Members.Count));
        await WriteAsync(four, 1);
        await MetaMembers.AllAreEqualAsync(_group.Nodes);
        var url = Member.PeerUrlOf(four.Tikv.Address);
        await Eventually.TrueAsync(
            async () =>
                (
                    await pd.AskPdAsync<GetMembersResponse>(new GetMembersRequest { Header = new RequestHeader() })
                ).Members.Any(m => m.PeerUrls.Contains(url)),
            "PD names the new one to clients"
        );

        // One of the four members stops. A majority needs the remaining three, including the new one.
        await _group.Nodes[2].StopAsync();
        await WriteAsync(four, 1);
        await pd.AllocateIdAsync(cluster);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Node_stops_a_member_that_was_withdrawn_during_its_restart_and_can_take_another()
    {
        _group.Start();
        await WriteAsync(_group.Nodes[0], 1);
        var four = _group.Add(4);
        four.Start();
        await Eventually.TrueAsync(
            () => four.Tikv is { Parts: not null, IsAccepted: true },
            "the new node is accepted"
        );
        var address = four.Tikv.Address;
        await four.StopAsync();
        Assert.Equal(Verdict.Accepted, (await AskAsync(_group.Nodes[0], MemberActions.Add(4, address))).Verdict);
        Assert.Equal(Verdict.Accepted, (await AskAsync(_group.Nodes[0], MemberActions.Remove(4))).Verdict);
        four.Start();
        await Eventually.TrueAsync(() => four.Tikv is { Parts: not null, IsAccepted: true }, "the node is back");

        // A node does this if it has seen the addition, but not yet the removal.
        four.System.ActorSelection("/user/tikv").Tell(new JoinAction.StartMember(4, FirstMembers: []));

        await Eventually.TrueAsync(() => four.Tikv.Engines?.MetaMembership is not null, "the member has started");
        await Eventually.TrueAsync(
            async () => four.Tikv.IsAccepted && await four.Tikv.CheckSafeToStopAsync() is [],
            "the node is ready, and PD could choose it again"
        );
        Assert.Equal(Verdict.Accepted, (await AskAsync(_group.Nodes[0], MemberActions.Add(5, address))).Verdict);
        await BecomesAsync(5, Role.Voter, () => WriteAsync(four, 1));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Leader_is_removed_from_the_group_and_its_node_keeps_running()
    {
        _group.Start();
        await WriteAsync(_group.Nodes[0], 3);
        var leader = await LeaderAsync();
        var id = (ulong)leader.Number;
        Assert.Equal(Verdict.Accepted, (await AskAsync(leader, MemberActions.Remove(id))).Verdict);
        await BecomesAsync(id, Role.Removed, () => WriteAsync(leader, 1));
        await Eventually.TrueAsync(
            () => State(leader) is PeerState.Tombstone && leader.Log.Of("TKA425").Count > 0,
            "the removed member has gone"
        );
        await WriteAsync(leader, 1);
        await leader.StopAsync();
        leader.Start();
        // The removed node finds the other members, but they do not add it again.
        await WriteAsync(leader, 1);
        await Eventually.TrueAsync(() => leader.Log.Of("TKA425").Count > 1, "it says once more that it was removed");
        Assert.Equal(PeerState.Tombstone, State(leader));
        var again = await AskAsync(leader, MemberActions.Add(id, leader.Tikv.Address));
        Assert.Contains("cannot be used again", again.Reason, StringComparison.Ordinal);
        Assert.Equal(Verdict.NotFound, (await AskAsync(leader, MemberActions.Remove(9))).Verdict);

        // The group has two members left, and a majority needs both.
        var away = _group.Nodes.First(n => n != leader && n.IsRunning);
        await away.StopAsync();
        var last = _group.Nodes.First(n => n != leader && n.IsRunning);
        await Eventually.TrueAsync(
            async () => (await AskAsync(last, MemberActions.Remove((ulong)away.Number))).Verdict == Verdict.Unknown,
            "there is no majority"
        );
    }

    /// <summary>
    /// The first time, an administrator records the successor. The second time, the node asks for one itself.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Member_that_lost_its_directory_is_replaced_by_one_with_another_id()
    {
        _group.Start();
        await WriteAsync(_group.Nodes[0], 3);
        var lost = _group.Nodes[2];
        await lost.StopAsync();
        Directory.Delete(lost.DataDirectory, true);
        await Eventually.TrueAsync(
            async () => (await ListAsync(_group.Nodes[0]))?.Single(m => m.Id == 3).Responds == false,
            "the lost member is missed"
        );
        var refused = await AskAsync(_group.Nodes[0], MemberActions.Remove(2));
        Assert.Equal(Verdict.Refused, refused.Verdict);
        Assert.Contains("no majority would be left", refused.Reason, StringComparison.Ordinal);

        var four = _group.Add(4, port: lost.Port);
        var address = $"127.0.0.1:{lost.Port}";
        Assert.Equal(Verdict.Accepted, (await AskAsync(_group.Nodes[1], MemberActions.Replace(3, 4, address))).Verdict);
        four.Start();
        await BecomesAsync(3, Role.Removed, () => WriteAsync(_group.Nodes[0], 1));
        await BecomesAsync(4, Role.Voter, () => WriteAsync(four, 1));
        await _group.Nodes[0].StopAsync();
        await WriteAsync(four, 1);
        _group.Nodes[0].Start();
        await MetaMembers.AllAreEqualAsync([_group.Nodes[0], _group.Nodes[1], four]);

        await _group.AllReplicasAreEqualAsync();
        await four.StopAsync();
        Directory.Delete(four.DataDirectory, true);
        four.Start();
        await BecomesAsync(4, Role.Removed, () => WriteAsync(_group.Nodes[0], 1));
        await BecomesAsync(5, Role.Voter, () => WriteAsync(four, 1));
    }

    /// <summary>
    /// Only one member of the original configuration is left, and it is stopped, too. The members that were added later
    /// are a majority, and nodes with the original member list find them.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Nodes_with_the_original_member_list_find_the_members_that_were_added_later()
    {
        _group.Start();
        await WriteAsync(_group.Nodes[0], 3);
        var four = _group.Add(4);
        var five = _group.Add(5);
        var user = _group.Add(6, mayRunPd: false);
        foreach (var node in new[] { four, five, user })
        {
            node.Start();
            await node.Tikv.Started;
        }

        foreach (var (old, next) in new[] { (_group.Nodes[0], four), (_group.Nodes[1], five) })
        {
            var replace = MemberActions.Replace((ulong)old.Number, (ulong)next.Number, next.Tikv.Address);
            Assert.Equal(Verdict.Accepted, (await AskAsync(user, replace)).Verdict);
            await BecomesAsync((ulong)next.Number, Role.Voter, () => WriteAsync(user, 1));
            await BecomesAsync((ulong)old.Number, Role.Removed, () => WriteAsync(user, 1));
            await old.StopAsync();
        }

        await WriteAsync(user, 1);
        await Eventually.TrueAsync(
            () =>
                File.Exists(Path.Combine(user.DataDirectory, "members"))
                && MetaClient.Get(user.System).Members.All(m => m.Id >= 3),
            "the node that only uses the group knows its members"
        );
        await _group.StopAsync();
        foreach (var node in new[] { four, five, user })
            node.Start();

        await WriteAsync(user, 1);
        await WriteAsync(four, 1);
        await MetaMembers.AllAreEqualAsync([four, five]);
        var seen = await Eventually.NotNullAsync(() => ListAsync(user), "the group says whom it has");
        Assert.Equal([Role.Removed, Role.Removed, Role.Voter, Role.Voter, Role.Voter], seen.Select(m => m.Role));
        _group.Nodes[2].Start();
        await MetaMembers.AllAreEqualAsync([_group.Nodes[2], four, five]);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Only_member_of_a_group_is_replaced()
    {
        await _group.DisposeAsync();
        _group = new TestCluster(Config, nodes: 1);
        _group.Start();
        await WriteAsync(_group.Nodes[0], 3);
        Assert.Contains(
            "last voter",
            (await AskAsync(_group.Nodes[0], MemberActions.Remove(1))).Reason,
            StringComparison.Ordinal
        );
        var two = await _group.AddSecondAsync(mayRunPd: true);
        Assert.Equal(
            Verdict.Accepted,
            (await AskAsync(_group.Nodes[0], MemberActions.Replace(1, 2, $"127.0.0.1:{two.Port}"))).Verdict
        );
        two.Start();
        await BecomesAsync(1, Role.Removed, () => WriteAsync(_group.Nodes[0], 1));
        await _group.Nodes[0].StopAsync();
        await WriteAsync(two, 1);
        await two.StopAsync();
        two.Start();
        await WriteAsync(two, 1);
    }

    /// <summary>
    /// Two operators send their requests concurrently, while writes continue. The group of five serves while two of its
    /// members are stopped.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Group_grows_from_three_members_to_five_and_shrinks_again()
    {
        _group.Start();
        await WriteAsync(_group.Nodes[0], 3);
        var four = _group.Add(4);
        var five = _group.Add(5);
        four.Start();
        // Node 5 is added before it starts.
        var added = await Task.WhenAll(
            AskAsync(_group.Nodes[1], MemberActions.Add(4, four.Tikv.Address)),
            AskAsync(_group.Nodes[2], MemberActions.Add(5, $"127.0.0.1:{five.Port}"))
        );
        Assert.All(added, a => Assert.Equal(Verdict.Accepted, a.Verdict));
        await BecomesAsync(4, Role.Voter, () => WriteAsync(_group.Nodes[0], 1));
        five.Start();
        await BecomesAsync(5, Role.Voter, () => WriteAsync(_group.Nodes[0], 1));
        await MetaMembers.AllAreEqualAsync(_group.Nodes);
        foreach (var away in new[] { new[] { _group.Nodes[0], four }, [five, _group.Nodes[1]] })
        {
            await Task.WhenAll(away.Select(n => n.StopAsync()));
            await WriteAsync(_group.Nodes[2], 2);
            foreach (var node in away)
                node.Start();
        }

        await MetaMembers.AllAreEqualAsync(_group.Nodes);
        await Eventually.TrueAsync(
            async () => await ListAsync(four) is { } list && list.All(m => m.Responds),
            "the leader has heard from all of them"
        );
        // Removals work whichever member leads, and whichever member receives the request.
        var removed = await Task.WhenAll(
            AskAsync(four, MemberActions.Remove(4)),
            AskAsync(_group.Nodes[0], MemberActions.Remove(5)),
            AskAsync(five, MemberActions.Remove(5))
        );
        Assert.All(removed, r => Assert.Equal((Verdict.Accepted, ""), (r.Verdict, r.Reason)));
        await BecomesAsync(4, Role.Removed, () => WriteAsync(four, 1));
        await BecomesAsync(5, Role.Removed, () => WriteAsync(five, 1));
        await MetaMembers.AllAreEqualAsync(_group.Nodes.Take(3));
        await _group.Nodes[1].StopAsync();
        await WriteAsync(four, 1);
    }

    /// <summary>
    /// The new member fails before it has received any data. Its node reopens its engines after each failure.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Member_that_fails_right_after_its_admission_becomes_a_voter_in_the_end()
    {
        _group.Start();
        await WriteAsync(_group.Nodes[0], 3);
        var four = _group.Add(4);
        four.Start();
        await four.Tikv.Started;
        var failures = 0;
        four.Tikv.FailPoints.Set(StoreFailPoints.BeforePeerCreation, () =>
        {
            Interlocked.Increment(ref failures);
            throw new IOException("the test's");
        });
        Assert.Equal(
            Verdict.Accepted,
            (await AskAsync(_group.Nodes[0], MemberActions.Add(4, four.Tikv.Address))).Verdict
        );
        await Eventually.TrueAsync(
            () => Volatile.Read(ref failures) >= 2,
            "it has failed with and without having failed before"
        );
        Assert.Equal(Role.Learner, (await ListAsync(_group.Nodes[0]))!.Single(m => m.Id == 4).Role);
        four.Tikv.FailPoints.Clear(StoreFailPoints.BeforePeerCreation);
        await BecomesAsync(4, Role.Voter, () => WriteAsync(_group.Nodes[0], 1));
        await MetaMembers.AllAreEqualAsync(_group.Nodes);
    }

    /// <summary>A node that starts at a new address tells the other members.</summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Added_member_that_restarts_at_another_address_is_found()
    {
        _group.Start();
        await WriteAsync(_group.Nodes[0], 1);
        var four = _group.Add(4);
        four.Start();
        Assert.Equal(
            Verdict.Accepted,
            (await AskAsync(_group.Nodes[0], MemberActions.Add(4, four.Tikv.Address))).Verdict
        );
        await BecomesAsync(4, Role.Voter, () => WriteAsync(_group.Nodes[0], 1));
        await four.StopAsync();
        var moved = _group.Add(4);
        moved.Start();
        await Eventually.TrueAsync(
            async () =>
                (await ListAsync(_group.Nodes[1]))?.Single(m => m.Id == 4) is { Responds: true } member
                && member.Address == moved.Tikv.Address,
            "the others find it"
        );
        await WriteAsync(moved, 1);
        await MetaMembers.AllAreEqualAsync([_group.Nodes[0], _group.Nodes[1], _group.Nodes[2], moved]);
    }

    /// <summary>
    /// No member was ever added or removed, so the group has no member table yet. The other members' configured lists
    /// name the old address.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Member_that_moves_is_found_and_listed_though_members_never_changed()
    {
        _group.Start();
        await WriteAsync(_group.Nodes[0], 1);
        var moved = _group.Nodes[2];
        await moved.StopAsync();
        var port = TestCluster.FreePorts(1)[0];
        moved.Config = _group.Config.Replace($":{moved.Port}\"", $":{port}\"", StringComparison.Ordinal);
        moved.Port = port;
        moved.Start();
        await Eventually.TrueAsync(
            async () =>
                (await ListAsync(_group.Nodes[1]))?.Single(m => m.Id == 3) is { Responds: true } member
                && member.Address == moved.Tikv.Address,
            "the other members find it"
        );
        await WriteAsync(moved, 1);
        await MetaMembers.AllAreEqualAsync(_group.Nodes);
    }

    /// <summary>
    /// Two of the three members move. The group's member table names their old addresses, and only a majority can
    /// change it, so they have to find each other first.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Members_that_move_together_find_each_other_by_their_configured_lists()
    {
        _group.Start();
        await WriteAsync(_group.Nodes[0], 1);
        // The first change creates the member table. Member 4 never starts.
        Assert.Equal(Verdict.Accepted, (await AskAsync(_group.Nodes[0], MemberActions.Add(4, "127.0.0.1:1"))).Verdict);
        await MetaMembers.AllAreEqualAsync(_group.Nodes);
        await _group.StopAsync();
        var list = _group.Config;
        foreach (var (node, port) in _group.Nodes.Take(2).Zip(TestCluster.FreePorts(2)))
        {
            list = list.Replace($":{node.Port}\"", $":{port}\"", StringComparison.Ordinal);
            node.Port = port;
            // Whether this file was written before the node stopped depends on timing, so delete it. The table is
            // stored in the engine, too.
            File.Delete(Path.Combine(node.DataDirectory, "members"));
        }

        foreach (var node in _group.Nodes)
            node.Config = list;
        _group.Start();
        await WriteAsync(_group.Nodes[0], 1);
        await Eventually.TrueAsync(
            async () =>
                (await ListAsync(_group.Nodes[2]))
                    ?.Take(3)
                    .Select(m => m.Address)
                    .SequenceEqual(_group.Nodes.Select(n => n.Tikv.Address)) == true,
            "the table names the new addresses"
        );
        await MetaMembers.AllAreEqualAsync(_group.Nodes);
    }

    /// <summary>
    /// Appends events one by one through a node. Whichever member leads, no event is lost, fenced or duplicated.
    /// </summary>
    private async Task WriteAsync(TestNode by, int events)
    {
        for (var i = 0; i < events; i++)
        {
            var e = new MetaEvent
            {
                SequenceNr = ++_written,
                Writer = "A",
                Payload = ByteString.CopyFrom(new byte[4 << 10]),
            };
            var append = new MetaCommand
            {
                AppendEvents = new Command.AppendEvents { PersistenceId = "x", Events = { e } },
            };
            while (true)
            {
                try
                {
                    await MetaClient.Get(by.System).ExecuteAsync("x", append);
                    break;
                }
                catch (MetaGroupException failure) when (failure is not FencedException)
                {
                    // It is unknown whether the event was written. If it was, the group recognizes the next attempt as
                    // a repetition.
                }
            }
        }
    }

    private static Task<MetaMembersResponse> AskAsync(TestNode node, MetaMembersRequest request) =>
        Eventually.NotNullAsync(
            async () =>
            {
                try
                {
                    return await node
                        .System.ActorSelection("/user/tikv/members")
                        .Ask<MetaMembersResponse>(request, TimeSpan.FromSeconds(20));
                }
                catch (AskTimeoutException)
                {
                    return null;
                }
            },
            "the node responds"
        );

    /// <summary>Returns the members of the group; null while it does not respond.</summary>
    private static async Task<IReadOnlyList<MetaMembersResponse.Types.Member>?> ListAsync(TestNode node) =>
        await AskAsync(node, new MetaMembersRequest { List = new MetaMembersRequest.Types.List() })
            is { Verdict: Verdict.Accepted } list
            ? list.Members
            : null;

    /// <param name="meanwhile">Called before each check.</param>
    private async Task BecomesAsync(ulong id, Role role, Func<Task> meanwhile)
    {
        var last = "";
        await Eventually.TrueAsync(
            async () =>
            {
                await meanwhile();
                var members = await ListAsync(_group.Running.First());
                last = members is null
                    ? "no response"
                    : string.Join(", ", members.Select(m => $"{m.Id} {m.Role} {m.Behind}"));
                return members?.Any(m => m.Id == id && m.Role == role) == true;
            },
            () => $"member {id} becomes {role}: {last}"
        );
    }

    private Task<TestNode> LeaderAsync() =>
        Eventually.NotNullAsync(
            async () =>
                await ListAsync(_group.Running.First()) is { } list && list.FirstOrDefault(m => m.Leads) is { } leader
                    ? _group.Nodes.First(n => (ulong)n.Number == leader.Id)
                    : null,
            "a member leads"
        );

    private static PeerState? State(TestNode node) => node.Tikv.Engines?.Data.ReadRegionState(MetaRegion.Id)?.State;
}
