using System.Runtime.Serialization;
using Akka.Actor;
using Akka.Serialization;
using Google.Protobuf;
using TiKvActors.Actors.Serialization;
using TiKvActors.Protocol.Commands;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.Serialization;

namespace TiKvActors.Actors.Tests.Serialization;

/// <summary>
/// Tests the codecs of network messages and log entries with mutated bytes. They must return a message or throw a
/// documented exception, and must not allocate far more memory than the input has bytes.
/// </summary>
public sealed class MutatedBytesTests : IAsyncDisposable
{
    // The worst case is a message that consists of empty messages: a few bytes are enough for each object.
    private const int AllocatedPerByte = 512;

    private readonly ActorSystem _system = ActorSystem.Create("mutations", RemotingDefaults.Reference());

    public async ValueTask DisposeAsync() => await _system.Terminate();

    [Fact]
    public void Mutated_messages_are_parsed_or_refused()
    {
        var serializer = (SerializerWithStringManifest)
            _system.Serialization.FindSerializerFor(new Protocol.Kvrpcpb.RawGetRequest());
        var random = new Random(Fuzz.Seed);
        var corpus = Manifests.All.Select(row => Filled.Message(row.Message, random).ToByteArray()).ToList();
        Fuzz.Run(
            random,
            corpus,
            bytes =>
            {
                var manifest =
                    random.Next(50) == 0
                        ? "?" + random.Next(9)
                        : Manifests.All[random.Next(Manifests.All.Count)].Manifest;
                try
                {
                    serializer.FromBinary(bytes, manifest);
                }
                catch (SerializationException)
                {
                    // Remoting and the journal expect this exception for invalid bytes.
                }
            },
            perByte: AllocatedPerByte
        );
    }

    [Fact]
    public void Mutated_Raft_commands_are_parsed_or_refused()
    {
        var random = new Random(Fuzz.Seed);
        var corpus = Enumerable
            .Range(0, 20)
            .Select(_ =>
                RaftCommandCodec.Encode((RaftCmdRequest)Filled.Message(RaftCmdRequest.Descriptor, random)).ToByteArray()
            )
            .ToList();
        Fuzz.Run(
            random,
            corpus,
            bytes =>
            {
                try
                {
                    RaftCommandCodec.Decode(bytes);
                }
                catch (InvalidDataException)
                {
                    // A peer stops when it gets one of these exceptions.
                }
            },
            perByte: AllocatedPerByte
        );
    }

    [Fact]
    public void Deeply_nested_messages_are_refused()
    {
        // Each byte starts a group in an unknown field. The parser has to follow unknown groups, too, and each one is
        // nested in the previous one.
        byte[] startGroups = [.. Enumerable.Repeat((byte)0x7B, 100_000)];
        var serializer = (SerializerWithStringManifest)
            _system.Serialization.FindSerializerFor(new Protocol.Kvrpcpb.RawGetRequest());
        foreach (var (manifest, _) in Manifests.All)
            Assert.Throws<SerializationException>(() => serializer.FromBinary(startGroups, manifest));
        Assert.Throws<InvalidDataException>(() => RaftCommandCodec.Decode([1, .. startGroups]));
    }
}
