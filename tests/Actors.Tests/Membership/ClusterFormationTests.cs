using Akka.Actor;
using Akka.Configuration;
using Akka.Remote;
using Google.Protobuf;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Regions;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;
using TiKvActors.Regions;
using AkkaCluster = Akka.Cluster.Cluster;
using Role = TiKvActors.Protocol.MetaMembersResponse.Types.Role;

namespace TiKvActors.Actors.Tests.Membership;

/// <summary>
/// Tests that the meta group members form an Akka cluster without seed nodes. The nodes have real remoting and
/// directories.
/// </summary>
public sealed class ClusterFormationTests : IAsyncDisposable
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);

    private const string Config = """
        akka {
          actor.provider = cluster
          # A node that is stopped here is gone, as after a kill.
          coordinated-shutdown.run-by-actor-system-terminate = off
          cluster {
            # The split brain resolver downs everybody if nobody has the role that it counts.
            roles = [pd]
            periodic-tasks-initial-delay = 100ms
            gossip-interval = 200ms
            leader-actions-interval = 200ms
            unreachable-nodes-reaper-interval = 200ms
          }
        }
        tikv.internal.cluster.check-interval = 500ms
        """;

    private readonly TestCluster _group = new(Config, restartsSystems: false);

    public ValueTask DisposeAsync() => _group.DisposeAsync();

    [Fact]
    public async Task Nodes_that_start_together_form_one_cluster_and_clients_join_it()
    {
        var client = ActorSystem.Create(
            "tikv",
            ConfigurationFactory
                .ParseString(
                    """
                    akka.loglevel = WARNING
                    akka.cluster.roles = [client]
                    akka.remote.dot-netty.tcp { hostname = "127.0.0.1", port = 0 }
                    """
                )
                .WithFallback(ConfigurationFactory.ParseString(_group.Config))
                .WithFallback(TikvSettings.Reference())
        );
        try
        {
            var membership = ClusterMembership.Get(client);
            _group.Start();
            await AreOneClusterAsync([.. _group.Nodes.Select(n => n.System), client]);
            Assert.Equal(1ul, (await NewestAsync(_group.Nodes[0])).Revision);
            Assert.False(membership.RestartNeeded.IsCompleted);
            NobodyHasToRestart();
        }
        finally
        {
            await client.Terminate();
        }

        // The client was terminated on purpose, which is no reason to restart it.
        Assert.False(ClusterMembership.Get(client).RestartNeeded.IsCompleted);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Any_majority_forms_one_cluster_after_a_full_stop_and_the_third_node_joins_it()
    {
        _group.Start();
        await AreOneClusterAsync(_group.Nodes);
        for (var late = 0; late < 2; late++)
        {
            await _group.StopAsync();
            var majority = _group.Nodes.Where(n => n != _group.Nodes[late]).ToList();
            foreach (var node in majority)
                node.Start();
            await AreOneClusterAsync(majority);
            Assert.Equal((ulong)(late + 2), (await NewestAsync(majority[0])).Revision);
            _group.Nodes[late].Start();
            await AreOneClusterAsync(_group.Nodes);
            Assert.Equal((ulong)(late + 2), (await NewestAsync(majority[0])).Revision);
            NobodyHasToRestart();
        }
    }

    /// <summary>After the full stop, all nodes start with the original member list.</summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Added_members_vote_on_forming_a_cluster_and_removed_members_do_not()
    {
        _group.Start();
        await AreOneClusterAsync(_group.Nodes);
        var one = _group.Nodes[0];
        var two = _group.Nodes[1];
        var three = _group.Nodes[2];
        var four = _group.Add(4);
        four.Start();
        await AreOneClusterAsync(_group.Nodes);
        await ChangeAsync(one, MemberActions.Replace(1, 4, four.Tikv.Address), m => m is { Id: 1, Role: Role.Removed });
        await _group.StopAsync();
        // Start a majority of the current members (3 and 4), and the removed member 1.
        foreach (var node in new[] { one, three, four })
            node.Start();
        await AreOneClusterAsync([one, three, four]);
        Assert.Equal(2ul, (await NewestAsync(one)).Revision);
        two.Start();
        await AreOneClusterAsync(_group.Nodes);
    }

    /// <summary>
    /// The group has three voters and a learner. The two running voters are a majority of the voters, but not of all
    /// four members.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Voters_form_a_cluster_although_a_learner_is_down()
    {
        _group.Start();
        await AreOneClusterAsync(_group.Nodes);
        var four = _group.Add(4);
        four.Start();
        await four.Tikv.Started;
        four.Tikv.FailPoints.Set(StoreFailPoints.BeforePeerCreation, () => throw new IOException("the test's"));
        await ChangeAsync(_group.Nodes[0], MemberActions.Add(4, four.Tikv.Address), m =>
            m is { Id: 4, Role: Role.Learner }
        );
        await _group.StopAsync();
        var majority = _group.Nodes.Take(2).ToList();
        foreach (var node in majority)
            node.Start();
        await AreOneClusterAsync(majority);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Downed_member_joins_again_with_a_new_actor_system()
    {
        _group.Start();
        await AreOneClusterAsync(_group.Nodes);
        var one = _group.Nodes[0];
        var downed = _group.Nodes[2];
        AkkaCluster.Get(one.System).Down(AkkaCluster.Get(downed.System).SelfAddress);
        await StartAgainAsync(downed, RestartCause.Downed);
        await AreOneClusterAsync(_group.Nodes);
        Assert.Equal(1ul, (await NewestAsync(one)).Revision);
        NobodyHasToRestart();
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Member_that_a_voter_has_quarantined_joins_again_with_a_new_actor_system()
    {
        _group.Start();
        await AreOneClusterAsync(_group.Nodes);
        var one = _group.Nodes[0];
        var quarantined = _group.Nodes[2];
        var id = AkkaCluster.Get(quarantined.System).SelfUniqueAddress;
        ((IRemoteActorRefProvider)((ExtendedActorSystem)one.System).Provider).Quarantine(id.Address, id.Uid);
        await StartAgainAsync(quarantined, RestartCause.Quarantined);
        await AreOneClusterAsync(_group.Nodes);
        Assert.Equal(1ul, (await NewestAsync(one)).Revision);
    }

    /// <summary>The failure detector would need an hour to suspect a member.</summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Crashed_members_are_removed_without_waiting_for_the_failure_detector()
    {
        await using var group = new TestCluster($"{Config}\n{TestCluster.NoFailureDetector}", restartsSystems: false);
        group.Start();
        await AreOneClusterAsync(group.Nodes);
        // The second node to stop is the one that removed the first.
        for (var round = 0; round < 2; round++)
        {
            var leader = await MetaMembers.LeaderAsync(group.Nodes);
            await leader.StopAsync();
            await AreOneClusterAsync(group.Running);
            leader.Start();
            await AreOneClusterAsync(group.Nodes);
        }

        Assert.All(group.Nodes, n => Assert.False(ClusterMembership.Get(n.System).RestartNeeded.IsCompleted));
    }

    /// <summary>
    /// The test records a newer incarnation, whose initial member stopped before it could form a cluster.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Members_of_an_outdated_cluster_restart_and_form_a_new_one()
    {
        _group.Start();
        await AreOneClusterAsync(_group.Nodes);
        var other = new ClusterIncarnation
        {
            Id = 7,
            Initiator = new SystemAddress { Address = $"127.0.0.1:{_group.Nodes[0].Port}", Uid = 7 },
        };
        Assert.True(
            await MetaClient.Get(_group.Nodes[0].System).PutRecordAsync(MembershipActor.Record, 1, other.ToByteString())
        );
        Assert.False(
            await MetaClient.Get(_group.Nodes[0].System).PutRecordAsync(MembershipActor.Record, 0, other.ToByteString())
        );
        foreach (var node in _group.Nodes)
            await StartAgainAsync(node, RestartCause.OutdatedIncarnation);
        await AreOneClusterAsync(_group.Nodes);
        Assert.Equal(3ul, (await NewestAsync(_group.Nodes[0])).Revision);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Leader_that_was_paused_while_forming_joins_the_cluster_of_its_successor()
    {
        _group.Start();
        await AreOneClusterAsync(_group.Nodes);
        await _group.StopAsync();
        var actors = new Dictionary<TestNode, IInternalActorRef>();
        foreach (var node in _group.Nodes)
        {
            node.Start();
            // An initial member needs a response from another node, so no node bootstraps a cluster yet.
            actors[node] = await MembershipAsync(node);
            actors[node].Suspend();
        }

        var leader = await MetaMembers.LeaderAsync(_group.Nodes);
        var paused = actors[leader];
        paused.Resume();
        await Eventually.TrueAsync(
            async () =>
            {
                var status = await paused.Ask<MembershipActor.Status>(MembershipActor.GetStatus.Instance, _timeout);
                return status.Step == ClusterFormation.Step.Asking;
            },
            "the leader asks the voters"
        );
        paused.Suspend();
        var others = _group.Nodes.Where(n => n != leader).ToList();
        foreach (var node in others)
            actors[node].Resume();
        await Eventually.TrueAsync(
            async () =>
            {
                var now = await MetaMembers.LeaderAsync(_group.Nodes);
                if (now == leader)
                    await LeaderTransfer.StartAsync(
                        await MetaMembers.PeerAsync(leader),
                        (ulong)others[0].Number,
                        _timeout
                    );
                return now != leader;
            },
            "another node leads"
        );
        await AreOneClusterAsync(others);
        paused.Resume();
        await AreOneClusterAsync(_group.Nodes);
        Assert.Equal(2ul, (await NewestAsync(leader)).Revision);
        NobodyHasToRestart();
    }

    [Theory]
    [InlineData("akka.cluster.seed-nodes = [\"akka.tcp://tikv@127.0.0.1:1\"]", "seed-nodes")]
    [InlineData("tikv.cluster.join = []", "--join")]
    [InlineData("akka.actor.provider = remote", "provider")]
    public async Task Configuration_that_cannot_form_a_cluster_is_refused(string config, string names)
    {
        var system = ActorSystem.Create(
            "tikv",
            ConfigurationFactory
                .ParseString(
                    $$"""
                    {{config}}
                    akka.loglevel = ERROR
                    akka.remote.dot-netty.tcp { hostname = "127.0.0.1", port = 0 }
                    """
                )
                .WithFallback(ConfigurationFactory.ParseString(_group.Config))
                .WithFallback(TikvSettings.Reference())
        );
        try
        {
            Assert.Contains(
                names,
                Assert.ThrowsAny<Exception>(() => ClusterMembership.Get(system)).Message,
                StringComparison.Ordinal
            );
        }
        finally
        {
            await system.Terminate();
        }
    }

    private static Task ChangeAsync(
        TestNode by,
        MetaMembersRequest request,
        Func<MetaMembersResponse.Types.Member, bool> isDone
    ) =>
        Eventually.TrueAsync(
            async () =>
            {
                var response = await by
                    .System.ActorSelection("/user/tikv/members")
                    .Ask<MetaMembersResponse>(request, _timeout);
                return response.Members.Any(isDone);
            },
            "the members have changed"
        );

    private static Task AreOneClusterAsync(IEnumerable<TestNode> nodes) =>
        AreOneClusterAsync([.. nodes.Select(n => n.System)]);

    /// <summary>
    /// Waits until each node sees exactly these nodes Up, and knows the initial member of the cluster incarnation.
    /// Before that, they would restart if the initial member died.
    /// </summary>
    private static async Task AreOneClusterAsync(IReadOnlyList<ActorSystem> systems)
    {
        var expected = systems.Select(s => $"{AkkaCluster.Get(s).SelfUniqueAddress} Up").Order().ToList();
        await Eventually.TrueAsync(
            () => systems.All(s => Members(s).SequenceEqual(expected)),
            () =>
                $"{string.Join(", ", expected)} are one cluster: "
                + string.Join("; ", systems.Select(s => string.Join(", ", Members(s))))
        );
        foreach (var system in systems)
            await Eventually.TrueAsync(
                async () => await IncarnationAsync(system) != 0,
                "the member knows its incarnation"
            );
    }

    private static async Task<ulong> IncarnationAsync(ActorSystem system)
    {
        var actor = system.ActorSelection($"/system/{NodePaths.MembershipName}");
        return (await actor.Ask<MembershipActor.Status>(MembershipActor.GetStatus.Instance, _timeout)).Incarnation;
    }

    private static List<string> Members(ActorSystem system) =>
        [.. AkkaCluster.Get(system).State.Members.Select(m => $"{m.UniqueAddress} {m.Status}").Order()];

    private void NobodyHasToRestart() =>
        Assert.All(_group.Nodes, n => Assert.False(ClusterMembership.Get(n.System).RestartNeeded.IsCompleted));

    private static async Task StartAgainAsync(TestNode node, RestartCause cause)
    {
        Assert.Equal(cause, (await node.Tikv.Membership.RestartNeeded.WaitAsync(TimeSpan.FromSeconds(60))).Cause);
        await node.StopAsync();
        node.Start();
    }

    private static async Task<MetaRecord> NewestAsync(TestNode node) =>
        await MetaClient.Get(node.System).ReadRecordAsync(MembershipActor.Record)
        ?? throw new InvalidOperationException("no incarnation");

    private static async Task<IInternalActorRef> MembershipAsync(TestNode node) =>
        (IInternalActorRef)await node.System.ActorSelection($"/system/{NodePaths.MembershipName}").ResolveOne(_timeout);
}
