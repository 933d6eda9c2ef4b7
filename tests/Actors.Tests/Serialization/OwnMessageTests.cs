using System.Collections.Immutable;
using System.Reflection;
using System.Runtime.Serialization;
using System.Text.Json;
using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Configuration;
using Akka.Serialization;
using TiKvActors.Actors.Serialization;

namespace TiKvActors.Actors.Tests.Serialization;

/// <summary>Messages of an application that embeds nodes, as described in docs/coding/actors.md.</summary>
public sealed class OwnMessageTests
{
    private const string Documented = """
        // begin
        akka.actor {
          serializers.carts = "Shop.CartSerializer, Shop"
          # Name the classes themselves, not an interface or a base class.
          serialization-bindings { "Shop.AddItem, Shop" = carts }
        }
        // end
        """;

    private static readonly Config _remote = ConfigurationFactory
        .ParseString(
            $$"""
            {{Documented.Replace("Shop.", $"{typeof(OwnMessageTests).FullName}+").Replace(", Shop", ", Actors.Tests")}}
            akka {
              loglevel = ERROR
              actor.provider = remote
              remote.dot-netty.tcp { hostname = "127.0.0.1", port = 0 }
            }
            """
        )
        .WithFallback(RemotingDefaults.Reference());

    [Fact]
    public async Task Messages_with_a_serializer_that_names_no_types_arrive()
    {
        var one = ActorSystem.Create("one", _remote);
        var other = ActorSystem.Create("other", _remote);
        try
        {
            other.ActorOf(Props.Create<Echo>(), "echo");
            var echo = one.ActorSelection($"{((ExtendedActorSystem)other).Provider.DefaultAddress}/user/echo");
            foreach (var message in new object[] { new AddItem("pear", 2), "pear", 2, 2L, new byte[] { 1, 2 } })
                Assert.Equal(message, await echo.Ask(message, TimeSpan.FromSeconds(20)));
        }
        finally
        {
            await Task.WhenAll(one.Terminate(), other.Terminate());
        }
    }

    [Fact]
    public void A_system_with_a_serializer_that_takes_types_from_the_network_does_not_start()
    {
        var json = ConfigurationFactory.ParseString(
            "akka.actor.serializers.json = \"Akka.Serialization.NewtonSoftJsonSerializer, Akka\""
        );
        Refuses(
            ActorSystemSetup.Create(BootstrapSetup.Create().WithConfig(json.WithFallback(_remote))),
            "akka.actor.serializers.json"
        );
        Refuses(
            BootstrapSetup
                .Create()
                .WithConfig(_remote)
                .And(
                    SerializationSetup.Create(system =>
                        ImmutableHashSet.Create(
                            SerializerDetails.Create("own", new NewtonSoftJsonSerializer(system), [typeof(AddItem)])
                        )
                    )
                ),
            "akka.actor.serializers.own"
        );

        static void Refuses(ActorSystemSetup setup, string name)
        {
            var refusal = Assert
                .Throws<TargetInvocationException>(() => ActorSystem.Create("refused", setup))
                .InnerException;
            Assert.Contains(name, Assert.IsType<ConfigurationException>(refusal).Message, StringComparison.Ordinal);
        }
    }

    // begin
    public sealed record AddItem(string Name, int Count);

    public sealed class CartSerializer(ExtendedActorSystem system) : SerializerWithStringManifest(system)
    {
        public override int Identifier => 2000;

        public override string Manifest(object o) =>
            o is AddItem ? "add" : throw new ArgumentException($"{o.GetType()} is no message of carts");

        public override byte[] ToBinary(object obj) => JsonSerializer.SerializeToUtf8Bytes((AddItem)obj);

        public override object FromBinary(byte[] bytes, string manifest) =>
            manifest == "add"
                ? JsonSerializer.Deserialize<AddItem>(bytes)!
                : throw new SerializationException($"unknown manifest {manifest}");
    }

    // end

    private sealed class Echo : ReceiveActor
    {
        public Echo() => ReceiveAny(message => Sender.Tell(message));
    }
}
