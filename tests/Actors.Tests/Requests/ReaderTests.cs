using System.Runtime.InteropServices;
using Akka.Actor;
using Google.Protobuf;
using RocksDbSharp;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;
using TiKvActors.Storage.Data;

namespace TiKvActors.Actors.Tests.Requests;

[Collection<ThreeNodes>]
public sealed class ReaderTests(ThreeNodes shared)
{
    private readonly string _key = shared.NewPrefix() + "a";

    [Fact]
    public async Task Get_is_answered_while_all_scan_readers_are_busy()
    {
        var cluster = shared.Cluster;
        await cluster.Client.PutAsync(_key, "1");
        var leader = await cluster.LeaderOfAsync(_key);
        var services = leader.Node.Tikv.Store!;
        var release = new TaskCompletionSource();
        var scans = Enumerable
            .Range(0, leader.Node.Tikv.Settings.Store.ScanReaders)
            .Select(_ => new HeldScan(leader.Status, release.Task))
            .ToList();
        try
        {
            services.Router.Find(leader.Status.Region.Id)!.Tell(new PeerMessage.Submit(scans), ActorRefs.NoSender);
            await Eventually.TrueAsync(
                () => scans.TrueForAll(s => s.HasBegun),
                $"every reader of scans holds one ({string.Join("; ", scans.Select(s => s.Failure))})"
            );
            var behind = new HeldScan(leader.Status, release.Task);
            services.Router.Find(leader.Status.Region.Id)!.Tell(new PeerMessage.Submit([behind]), ActorRefs.NoSender);

            for (var i = 0; i < 20; i++)
            {
                await cluster.Client.PutAsync(_key, $"{i}");
                Assert.Equal($"{i}", await GetFromReaderAsync(cluster, _key));
            }

            Assert.False(behind.HasBegun);
            release.TrySetResult();
            await Eventually.TrueAsync(() => behind.HasBegun, "the scan that waited continues");
        }
        finally
        {
            release.TrySetResult();
        }
    }

    [Fact]
    public async Task Get_is_answered_while_transaction_commands_search_for_keys()
    {
        var cluster = shared.Cluster;
        await cluster.Client.PutAsync(_key, "1");
        var leader = await cluster.LeaderOfAsync(_key);
        var services = leader.Node.Tikv.Store!;
        var release = new TaskCompletionSource();
        var searches = Enumerable
            .Range(0, leader.Node.Tikv.Settings.Store.PointReaders)
            .Select(_ => new HeldSearch(leader.Status, release.Task))
            .ToList();
        try
        {
            // One search for each reader of gets.
            services.Router.Find(leader.Status.Region.Id)!.Tell(new PeerMessage.Submit(searches), ActorRefs.NoSender);
            await Eventually.TrueAsync(
                () => searches.Exists(s => s.HasBegun),
                $"one has begun ({string.Join("; ", searches.Select(s => s.Failure))})"
            );

            for (var i = 0; i < 20; i++)
                Assert.Equal("1", await GetFromReaderAsync(cluster, _key));
        }
        finally
        {
            release.TrySetResult();
        }
    }

    [Fact]
    public async Task Leader_that_reads_corrupt_data_steps_aside_and_is_replaced()
    {
        await using var cluster = await TestCluster.StartAsync();
        await cluster.Client.PutAsync("a", "1");
        var leader = await cluster.LeaderOfAsync("a");
        var engines = leader.Node.Tikv.Engines;
        var router = leader.Node.Tikv.Store!.Router;
        var read = new DamagedRead(leader.Status);
        router.Find(leader.Status.Region.Id)!.Tell(new PeerMessage.Submit([read]), ActorRefs.NoSender);

        await Eventually.TrueAsync(() => read.Failure is not null, "the read is answered");
        Assert.Contains(
            "could not be read: Corruption: made by a test",
            read.Failure!.Message,
            StringComparison.Ordinal
        );
        Assert.NotNull(read.Failure.NotLeader);
        await Eventually.TrueAsync(
            async () => (await cluster.LeaderOfAsync("a")).Status.Self.Id != leader.Status.Self.Id,
            "another peer leads"
        );
        Assert.Equal("1", await cluster.Client.GetAsync("a"));
        await cluster.Client.PutAsync("a", "2");
        await Eventually.TrueAsync(
            async () =>
                (await cluster.LeaderOfAsync("a")).Status.Region.Peers.Any(p =>
                    p.StoreId == leader.Node.StoreId && p.Id != leader.Status.Self.Id && p.Role == PeerRole.Voter
                ),
            "the store has a new voter"
        );
        Assert.Contains(
            "Corruption: made by a test",
            Assert.Single(leader.Node.Log.Of("TKA250")),
            StringComparison.Ordinal
        );
        await cluster.AllReplicasAreEqualAsync();
        Assert.Equal(0, leader.Node.Tikv.Counters.DamagedReplicas);
        Assert.Same(engines, leader.Node.Tikv.Engines);
    }

    /// <summary>Uses a batch get, because a peer answers a single get itself if the key is in memory.</summary>
    private static async Task<string> GetFromReaderAsync(TestCluster cluster, string key)
    {
        var response = await cluster.Client.SendAsync<RawBatchGetResponse>(() =>
            new RawBatchGetRequest { Keys = { TestClient.Key(key) } }
        );
        return response.Pairs.Single().Value.ToStringUtf8();
    }

    private sealed class DamagedRead(PeerStatus leader) : ReadRequest(leader.NewContext(), TimeSpan.MaxValue)
    {
        private volatile Error? _failure;

        public Error? Failure => _failure;

        public override bool IsScan => false;

        public override Error? CheckKeys(Region region) => null;

        public override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock) =>
            throw new RocksDbException(Marshal.StringToHGlobalAnsi("Corruption: made by a test in 000012.sst"));

        public override void Fail(Error error) => _failure = error;

        public override void FailRead(string reason) => _failure = new Error { Message = reason };
    }

    /// <summary>
    /// A transaction command that still searches for its keys. It blocks its reader until the test releases it.
    /// </summary>
    private sealed class HeldSearch(PeerStatus leader, Task release)
        : LatchedRequest(leader.NewContext(), TimeSpan.MaxValue)
    {
        private volatile bool _hasBegun;

        public bool HasBegun => _hasBegun;

        public Error? Failure { get; private set; }

        public override IReadOnlyList<ByteString> Keys => [];

        public override bool MayConflictWithBlindWrites => false;

        public override void Decide(IDataSnapshot snapshot, LeaderView peer, MonotonicClock clock)
        {
            _hasBegun = true;
            release.Wait();
        }

        public override LatchedDecision Conclude(ulong? highestReadTs) => new LatchedDecision.Write([], 0);

        public override void Complete() { }

        public override void Fail(Error error) => Failure = error;

        public override void FailRead(string reason) => Failure = new Error { Message = reason };
    }

    private sealed class HeldScan(PeerStatus leader, Task release) : ReadRequest(leader.NewContext(), TimeSpan.MaxValue)
    {
        private volatile bool _hasBegun;

        public bool HasBegun => _hasBegun;

        public Error? Failure { get; private set; }

        public override bool IsScan => true;

        public override Error? CheckKeys(Region region) => null;

        public override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
        {
            _hasBegun = true;
            release.Wait();
        }

        public override void Fail(Error error) => Failure = error;

        public override void FailRead(string reason) => Failure = new Error { Message = reason };
    }
}
