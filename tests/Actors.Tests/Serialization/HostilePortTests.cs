using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using Akka.Actor;
using Akka.Event;
using Google.Protobuf;
using TiKvActors.ActorProtocol;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Actors.Workarounds;
using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Serialization;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Actors.Tests.Serialization;

/// <summary>Sends random bytes and invalid messages to the ports of nodes under load.</summary>
[Trait("Tier", "Full")]
public sealed class HostilePortTests
{
    private const int Seed = 3;
    private const int UnknownSerializer = 7777;

    [Fact]
    public async Task Nodes_keep_serving_while_their_ports_receive_garbage()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var errors = new ConcurrentQueue<string>();
        foreach (var node in cluster.Nodes)
            Collect(node.System, errors);
        await using var load = new WriteLoad(cluster.Client, writers: 4);
        await load.ProgressAsync(100);

        var random = new Random(Seed);
        using var stranger = new Stranger();
        var cluster1 = cluster.Node(1).Tikv.Store!;
        for (var round = 0; round < 10; round++)
        {
            foreach (var node in cluster.Nodes)
            {
                await Task.WhenAll(Enumerable.Range(0, 10).Select(i => ScreamAsync(node.Port, Garbage(random), i)));
                foreach (var nonsense in Nonsense(random, cluster1.ClusterId, node.StoreId))
                {
                    foreach (var part in new[] { "kv", "store", "pd" })
                        stranger.Say(node.Tikv.Address, $"/user/tikv/{part}", nonsense);
                }
            }

            await load.ProgressAsync(20);
        }

        await load.ProgressAsync(100);
        await load.StopAsync();
        await load.EveryAcknowledgedWriteIsThereAsync();
        await cluster.AllReplicasAreEqualAsync();
        // Only deserialization errors are logged. No other message has made an actor fail.
        Assert.DoesNotContain(errors, e => !e.Contains("Deserialization failed", StringComparison.Ordinal));
    }

    private static void Collect(ActorSystem system, ConcurrentQueue<string> errors)
    {
        var collector = system.ActorOf(Props.Create(() => new Collector(errors)));
        system.EventStream.Subscribe(collector, typeof(Error));
        system.EventStream.Subscribe(collector, typeof(Warning));
    }

    private static byte[] Garbage(Random random)
    {
        var garbage = new byte[random.Next(1, 2_000)];
        random.NextBytes(garbage);
        return garbage;
    }

    /// <summary>
    /// Sends bytes to a port. If <paramref name="kind"/> is odd, waits until the node answers or closes the connection.
    /// </summary>
    private static async Task ScreamAsync(int port, byte[] garbage, int kind)
    {
        using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        await socket.ConnectAsync(IPAddress.Loopback, port);
        try
        {
            await socket.SendAsync(garbage);
            if (kind % 2 == 0)
                socket.Close(0);
            else
                socket.Shutdown(SocketShutdown.Send);
            if (kind % 2 == 1)
                await socket.ReceiveAsync(new byte[100]).WaitAsync(TimeSpan.FromSeconds(60));
        }
        catch (SocketException)
        {
            // The node may close the connection at any time.
        }
    }

    /// <summary>
    /// Returns messages of every type: empty, with random contents, and damaged. It also returns batches for the store
    /// in which only the header is valid.
    /// </summary>
    private static IEnumerable<Stranger.Spoken> Nonsense(Random random, ulong clusterId, ulong storeId)
    {
        var rows = Manifests.All;
        var valid = rows.Select(row => Filled.Message(row.Message, random).ToByteArray()).ToList();
        var mutations = new Mutations(random, valid);
        for (var i = 0; i < rows.Count; i++)
        {
            yield return new Stranger.Spoken(ProtocolSerializer.Id, rows[i].Manifest, []);
            var damaged = mutations.Next();
            // Without a keyspace, any two keys in order are a valid range, and the writers' keys may be in it.
            if (rows[i].Message == Protocol.Kvrpcpb.RawDeleteRangeRequest.Descriptor)
                continue;
            yield return new Stranger.Spoken(ProtocolSerializer.Id, rows[i].Manifest, valid[i]);
            yield return new Stranger.Spoken(ProtocolSerializer.Id, rows[i].Manifest, damaged);
        }

        yield return new Stranger.Spoken(ProtocolSerializer.Id, "unknown", [1, 2, 3]);
        yield return new Stranger.Spoken(UnknownSerializer, "x", [1, 2, 3]);
        var header = StoreProtocol.Header(clusterId, fromStore: 99, storeId);
        yield return Batch(new StoreRaftBatch { Header = header });
        foreach (
            var message in new[]
            {
                new RaftMessage(),
                new RaftMessage { RegionId = 2 },
                new RaftMessage
                {
                    RegionId = 2,
                    ToPeer = new() { StoreId = storeId, Id = 3 },
                },
                new RaftMessage
                {
                    RegionId = 2,
                    ToPeer = new() { StoreId = storeId, Id = 3 },
                    FromPeer = new() { StoreId = 99, Id = 98 },
                },
            }
        )
        {
            for (ulong peer = 0; peer < 12; peer++)
            {
                var copy = message.Clone();
                if (copy.ToPeer is not null)
                    copy.ToPeer.Id = peer;
                yield return Batch(
                    new StoreRaftBatch
                    {
                        Header = header,
                        Batch = new BatchRaftMessage { Msgs = { copy } },
                    }
                );
            }
        }

        yield return new Stranger.Spoken(
            ProtocolSerializer.Id,
            Manifests.Of(new SnapshotChunkRequest()),
            new SnapshotChunkRequest { Header = header }.ToByteArray()
        );
    }

    private static Stranger.Spoken Batch(StoreRaftBatch batch) =>
        new(ProtocolSerializer.Id, Manifests.Of(batch), batch.ToByteArray());

    private sealed class Collector(ConcurrentQueue<string> errors) : UntypedActor
    {
        private static readonly LogFilterEvaluator _filter = RemotingLogFilter.WithoutLostConnections.CreateEvaluator();

        protected override void OnReceive(object message)
        {
            if (message is LogEvent logged && !_filter.ShouldTryKeepMessage(logged, out _))
                return;
            if (message is Error error)
                errors.Enqueue(error.ToString());
            else if (
                message is Warning { Message: { } text }
                && text.ToString()!.Contains("failed", StringComparison.Ordinal)
            )
                errors.Enqueue(text.ToString()!);
        }
    }
}
