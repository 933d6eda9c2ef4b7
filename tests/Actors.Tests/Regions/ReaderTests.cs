using Akka.Actor;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions;
using TiKvActors.Regions.Snapshots;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage.Data;

namespace TiKvActors.Actors.Tests.Regions;

public sealed class ReaderTests
{
    [Fact]
    public async Task Reader_that_throws_returns_to_its_pool()
    {
        using var rows = new MvccRows();
        using var system = ActorSystem.Create("readers", "akka.loglevel = OFF");
        var clock = new MonotonicClock(TimeProvider.System);
        var queue = new QueueLength();
        using var pool = new ReaderPool(readers: 1, StartReader, system.DeadLetters);
        FailingRead[] reads = [new(), new()];
        var snapshots = new OpenSnapshots();
        var snapshot = new SharedSnapshot(rows.Snapshot(), reads.Length, snapshots);

        queue.Enter(reads.Length);
        foreach (var read in reads)
            pool.Submit(new Reader.Read(snapshot, [new(read, new Region())], ActorRefs.Nobody), tenant: default);

        await Eventually.TrueAsync(() => reads[1].HasRun, "the second read runs");
        await system.Terminate();

        IActorRef StartReader(ReaderPool owner, int index) =>
            system.ActorOf(Props.Create(() => new Reader(clock, queue, owner, index)));
    }

    private sealed class FailingRead() : ReadRequest(new Context(), TimeSpan.MaxValue)
    {
        public bool HasRun { get; private set; }

        public override bool IsScan => true;

        public override Error? CheckKeys(Region region) => null;

        public override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
        {
            HasRun = true;
            throw new InsufficientMemoryException();
        }

        public override void Fail(Error error) => throw new InsufficientMemoryException();

        public override void FailRead(string reason) => throw new InsufficientMemoryException();
    }
}
