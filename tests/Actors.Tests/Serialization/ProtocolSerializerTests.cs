using System.Runtime.Serialization;
using Akka.Actor;
using Akka.Serialization;
using Google.Protobuf;
using TiKvActors.Actors.Serialization;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Serialization;

namespace TiKvActors.Actors.Tests.Serialization;

public sealed class ProtocolSerializerTests : IAsyncDisposable
{
    private readonly ActorSystem _system = ActorSystem.Create("serialization", RemotingDefaults.Reference());

    public async ValueTask DisposeAsync() => await _system.Terminate();

    [Fact]
    public void Serializer_handles_every_message_under_its_fixed_id()
    {
        foreach (var (manifest, type) in Manifests.All)
        {
            var message = Filled.Message(type, new Random(3));
            var serializer = Assert.IsType<NodeSerializer>(_system.Serialization.FindSerializerFor(message));
            Assert.Equal(1000, serializer.Identifier);
            Assert.Equal(manifest, Akka.Serialization.Serialization.ManifestFor(serializer, message));
            Assert.Equal(message, _system.Serialization.Deserialize(serializer.ToBinary(message), 1000, manifest));
        }
    }

    [Fact]
    public void Serializer_writes_plain_protobuf_bytes()
    {
        var message = new RawGetRequest { Key = ByteString.CopyFromUtf8("k") };
        Assert.Equal(message.ToByteArray(), _system.Serialization.FindSerializerFor(message).ToBinary(message));
    }

    [Fact]
    public void Invalid_bytes_and_unknown_manifests_are_named()
    {
        var serializer = (SerializerWithStringManifest)_system.Serialization.FindSerializerFor(new RawGetRequest());
        Assert.Contains(
            "\"nope\"",
            Assert.Throws<SerializationException>(() => serializer.FromBinary([], "nope")).Message
        );
        Assert.Contains(
            "\"RG\"",
            Assert.Throws<SerializationException>(() => serializer.FromBinary([0x0A, 0x7F], "RG")).Message
        );
    }
}
