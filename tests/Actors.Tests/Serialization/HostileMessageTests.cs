using System.Runtime.Serialization;
using Akka.Actor;
using Akka.Util;
using TiKvActors.Actors.Tests.Harness;

namespace TiKvActors.Actors.Tests.Serialization;

/// <summary>
/// Messages with which an attacker who reaches the port of the actor protocol tries to make a node create objects.
/// </summary>
[Collection<OneNode>]
public sealed class HostileMessageTests(OneNode shared)
{
    private static int _created;

    public static TheoryData<string> Ways => [.. _ways.Keys];

    private static readonly Dictionary<string, Action<Stranger, string>> _ways = new()
    {
        ["JSON"] = (stranger, node) => stranger.Say(node, "/user/tikv", new Planted()),
        ["JSON in a selection"] = (stranger, node) => stranger.Select(node, "/user/tikv", new Planted()),
        ["JSON in a message id"] = (stranger, node) => stranger.Say(node, "/user/tikv", new Identify(new Planted())),
        ["protobuf"] = (stranger, node) =>
            stranger.Say(node, "/user/tikv", new Stranger.Spoken(2, typeof(PlantedByName).TypeQualifiedName(), [])),
        ["an exception"] = (stranger, node) =>
            stranger.Say(node, "/user/tikv", new Status.Failure(new PlantedException())),
        ["remote deployment"] = (stranger, node) =>
            stranger.System.ActorOf(
                Props
                    .Create<PlantedActor>()
                    .WithDeploy(new Deploy(new RemoteScope(Address.Parse($"akka.tcp://tikv@{node}"))))
            ),
    };

    [Theory]
    [MemberData(nameof(Ways))]
    public async Task Unknown_sender_cannot_make_a_node_create_objects(string way)
    {
        _created = 0;
        using var stranger = new Stranger();
        var node = shared.Cluster.Node(1).Tikv.Address;
        _ways[way](stranger, node);
        await stranger.IdentifyAsync(node, "/user/tikv");
        Assert.Equal(0, _created);
    }

    internal sealed class Planted
    {
        private string _text = "";

        public string Text
        {
            get => _text;
            // Only a JSON deserializer calls the setter.
            set
            {
                _text = value;
                _created++;
            }
        }
    }

    internal sealed class PlantedByName
    {
        public PlantedByName() => _created++;
    }

    internal sealed class PlantedException : Exception
    {
        public PlantedException() { }

#pragma warning disable SYSLIB0051
        private PlantedException(SerializationInfo info, StreamingContext context)
            : base(info, context) => _created++;
#pragma warning restore SYSLIB0051
    }

    internal sealed class PlantedActor : UntypedActor
    {
        public PlantedActor() => _created++;

        protected override void OnReceive(object message) { }
    }
}
