using System.Reflection;
using Akka.Actor;
using Google.Protobuf;
using TiKvActors.ActorProtocol;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Meta;
using TiKvActors.Cluster.Membership;
using TiKvActors.Hosting;
using TiKvActors.Node.Sessions;
using TiKvActors.Protocol;
using TiKvActors.Raft;
using TiKvActors.Storage.Stores;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Akka.Tests;

/// <summary>Pins the names and numbers on which nodes and actor clients of different releases must agree.</summary>
[Collection(nameof(SharedCluster))]
public sealed class ReleasedNameTests(SharedCluster shared)
{
    [Theory]
    [InlineData("/system/receptionist")]
    [InlineData("/system/sharding/tikv-txn")]
    [InlineData("/system/tikv-connectivity")]
    [InlineData("/system/tikv-membership")]
    [InlineData("/system/tikv-sharding")]
    [InlineData("/user/tikv/access")]
    [InlineData("/user/tikv/clock")]
    [InlineData("/user/tikv/cluster")]
    [InlineData("/user/tikv/heat")]
    [InlineData("/user/tikv/kv")]
    [InlineData("/user/tikv/members")]
    [InlineData("/user/tikv/meta")]
    [InlineData("/user/tikv/monitor")]
    [InlineData("/user/tikv/pd")]
    [InlineData("/user/tikv/pd/relay")]
    [InlineData("/user/tikv/pd-singleton/pd")]
    [InlineData("/user/tikv/store")]
    [InlineData("/user/tikv/txn")]
    [InlineData("/user/tikv/watch")]
    public Task Actor_that_others_address_keeps_its_path(string path)
    {
        var selection = shared.Cluster.Nodes[0].System.ActorSelection(path);
        return Eventually.NotNullAsync<IActorRef>(
            async () => (await selection.Ask<ActorIdentity>(new Identify(null), Application.Timeout)).Subject,
            $"{path} exists"
        );
    }

    [Theory]
    [InlineData(typeof(ProtocolSerializer), "Id", "1000")]
    [InlineData(typeof(TikvHyperion), "SerializerId", "999")]
    [InlineData(typeof(StoreProtocol), "Version", "5")]
    [InlineData(typeof(StoreEngines), "FormatVersion", "5")]
    [InlineData(typeof(ClusterMembership), "SystemName", "tikv")]
    [InlineData(typeof(ClusterIdRecord), "Name", "pd/cluster")]
    [InlineData(typeof(PdSiteRecord), "Name", "pd/sites")]
    [InlineData(typeof(MemberTableRules), "Record", "members")]
    [InlineData(typeof(MembershipActor), "Record", "cluster-incarnation")]
    [InlineData(typeof(MembershipActor), "CrashRecord", "crashed-member")]
    [InlineData(typeof(RaftNode), "_campaignTransfer", "CampaignTransfer")]
    [InlineData(typeof(RaftNode), "_noData", "NoData")]
    [InlineData(typeof(RaftNode), "_peerSnapshot", "PassedOn")]
    public void Constant_keeps_its_value(Type type, string name, string expected)
    {
        var field = type.GetField(name, BindingFlags.Static | BindingFlags.Public | BindingFlags.NonPublic);
        Assert.NotNull(field);
        var value = field.GetValue(null);
        Assert.Equal(expected, value is ByteString bytes ? bytes.ToStringUtf8() : $"{value}");
    }

    [Fact]
    public void Roles_and_shards_keep_their_names()
    {
        var roles = AkkaCluster.Get(shared.Cluster.Nodes[0].System).SelfRoles;
        Assert.Superset(new HashSet<string> { "pd", "store" }, roles.ToHashSet());
        Assert.Equal("pd-in-a", Sites.PdRole("a"));
        Assert.Equal("pd-singleton-site", PdSingleton.ManagerName("a"));
        Assert.Equal("any10-a", SessionIds.OnAnyNode("a"));
        Assert.Equal($"x0000006b{new string('0', 62)}-a", SessionIds.Near("k"u8, "a"));
    }
}
