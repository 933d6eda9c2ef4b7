using Akka.Actor;
using Akka.Configuration;
using Akka.Serialization;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Nodes;
using TiKvActors.Actors.Tests.Harness;

namespace TiKvActors.Actors.Tests.Nodes;

/// <summary>Tests a node in an actor system whose application has changed Akka's defaults.</summary>
public sealed class AkkaSettingsTests
{
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Node_keeps_its_data_whichever_plugins_the_application_makes_its_defaults()
    {
        await using var cluster = await TestCluster.StartAsync(
            1,
            """
            akka.persistence.journal.plugin = akka.persistence.journal.inmem
            akka.persistence.snapshot-store.plugin = akka.persistence.snapshot-store.inmem
            tikv.internal.region.log-compaction-threshold = 1 KiB
            """
        );
        await using var load = new WriteLoad(cluster.Client, valueBytes: 1000);
        await load.ProgressAsync(20);
        var first = (await cluster.LeaderOfAsync("a")).Status.TruncatedIndex;
        await Eventually.TrueAsync(
            async () => (await cluster.LeaderOfAsync("a")).Status.TruncatedIndex > first,
            "the journal has saved a snapshot"
        );
        await load.StopAsync();

        await cluster.Node(1).StopAsync();
        cluster.Node(1).Start();
        await cluster.LeaderOfAsync("a");
        await load.EveryAcknowledgedWriteIsThereAsync();
    }

    [Theory]
    [InlineData("akka.persistence.journal.plugin")]
    [InlineData("akka.persistence.snapshot-store.plugin")]
    public void Node_sets_no_default_plugin(string key) => Assert.False(TikvSettings.Reference().HasPath(key));

    /// <summary>A plugin takes what it does not set from a section that all plugins share.</summary>
    [Theory]
    [InlineData("snapshot-store.rocksdb.snapshot-is-optional", "off")]
    [InlineData("snapshot-store.replicated.snapshot-is-optional", "off")]
    [InlineData("journal.rocksdb.replay-filter.mode", "fail")]
    [InlineData("journal.replicated.replay-filter.mode", "fail")]
    public void Plugins_inherit_no_setting_that_lets_a_recovery_skip_data(string key, string value) =>
        Assert.Equal(value, TikvSettings.Reference().GetString($"akka.persistence.{key}"));

    [Theory]
    [InlineData(
        "akka.actor.serialization-bindings",
        """
            akka.actor.serializers.own = "TiKvActors.Actors.Tests.Nodes.AkkaSettingsTests+OwnSerializer, Actors.Tests"
            akka.actor.serialization-bindings { "Google.Protobuf.IMessage, Google.Protobuf" = own }
            """
    )]
    [InlineData(
        "event-adapter-bindings",
        """
            akka.persistence.journal-plugin-fallback.event-adapter-bindings { "System.Object" = tags }
            """
    )]
    [InlineData("maximum-frame-size", "akka.remote.dot-netty.tcp.maximum-frame-size = 256 KiB")]
    [InlineData("the lease needs PD", "akka.cluster.singleton.use-lease = akka.coordination.lease.tikv")]
    [InlineData(
        "the lease needs PD",
        """
            akka.cluster.split-brain-resolver.lease-majority.lease-implementation = akka.own
            akka.own.lease-class = "TiKvActors.Coordination.TikvLease, TiKvActors.Akka"
            """
    )]
    public async Task Setting_that_endangers_the_data_is_refused_by_name(string named, string hocon)
    {
        var system = ActorSystem.Create(
            "tikv",
            ConfigurationFactory
                .ParseString($"{hocon}\nakka.loglevel = OFF\ntikv.store.enabled = off")
                .WithFallback(TikvSettings.Reference())
        );
        try
        {
            Assert.Contains(
                named,
                Assert.Throws<ConfigurationException>(() => Tikv.Get(system)).Message,
                StringComparison.Ordinal
            );
        }
        finally
        {
            await system.Terminate();
        }
    }

    private sealed class OwnSerializer(ExtendedActorSystem system) : SerializerWithStringManifest(system)
    {
        public override int Identifier => 2000;

        public override string Manifest(object o) => throw new NotSupportedException();

        public override byte[] ToBinary(object obj) => throw new NotSupportedException();

        public override object FromBinary(byte[] bytes, string manifest) => throw new NotSupportedException();
    }
}
