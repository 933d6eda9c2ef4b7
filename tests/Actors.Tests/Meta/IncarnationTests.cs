using System.Threading.Channels;
using Akka.Actor;
using Akka.Persistence;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Cluster.Meta;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Tests.Meta;

/// <summary>
/// Tests a persistent actor on the replicated journal of three nodes. Its incarnations run on different nodes, some of
/// them concurrently.
/// </summary>
public sealed class IncarnationTests : IAsyncLifetime
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);

    private readonly TestCluster _group = new();

    public IncarnationTests() => _group.Start();

    /// <summary>
    /// Waits until the group is bootstrapped, which needs all members. An actor that starts earlier may stop, because
    /// its calls time out.
    /// </summary>
    public async ValueTask InitializeAsync() =>
        await Eventually.TrueAsync(() => Counter.Start(_group.Nodes[0].System).StartsAsync(), "the group is founded");

    public ValueTask DisposeAsync() => _group.DisposeAsync();

    /// <summary>
    /// The older incarnation is fenced at its next write, so it acknowledges nothing that the younger one does not
    /// know.
    /// </summary>
    [Fact]
    public async Task Older_of_two_live_incarnations_is_fenced_and_stops()
    {
        var old = Counter.Start(_group.Nodes[0].System);
        await old.AddAsync(1);
        await old.AddAsync(2);
        var young = Counter.Start(_group.Nodes[1].System);
        Assert.Equal([1, 2], await young.StateAsync());
        await young.AddAsync(3);

        old.Actor.Tell(new Counter.Add(4));
        Assert.IsType<FencedException>((await old.FailureAsync()).GetBaseException());
        await old.StoppedAsync();
        await young.AddAsync(5);
        Assert.Equal([1, 2, 3, 5], await Counter.Start(_group.Nodes[2].System).StateAsync());
    }

    /// <summary>
    /// The new incarnation finds no snapshot, so it needs all events. Before it reads them, the old incarnation saves a
    /// snapshot and deletes the events that the snapshot covers.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Recovery_fails_when_another_incarnation_deletes_events_meanwhile()
    {
        var old = Counter.Start(_group.Nodes[0].System);
        for (var i = 1; i <= 5; i++)
            await old.AddAsync(i);
        var snapshots = Akka
            .Persistence.Persistence.Instance.Apply(_group.Nodes[1].System)
            .SnapshotStoreFor(Counter.SnapshotPlugin);
        var loaded = await snapshots.Ask<LoadSnapshotResult>(
            new LoadSnapshot(Counter.Id, SnapshotSelectionCriteria.Latest, long.MaxValue),
            _timeout
        );
        Assert.Null(loaded.Snapshot);
        await old.SaveAndDeleteAsync();
        await old.AddAsync(6);
        // The recovery has found no snapshot. Its next step is to replay the events.
        var journal = Akka
            .Persistence.Persistence.Instance.Apply(_group.Nodes[1].System)
            .JournalFor(Counter.JournalPlugin);
        var failure = await journal.Ask<ReplayMessagesFailure>(
            self => new ReplayMessages(1, long.MaxValue, long.MaxValue, Counter.Id, self),
            _timeout,
            CancellationToken.None
        );
        Assert.Contains("were deleted while it recovered", failure.Cause.GetBaseException().Message);
        Assert.Equal([1, 2, 3, 4, 5, 6], await Counter.Start(_group.Nodes[1].System).StateAsync());
    }

    /// <summary>
    /// Each member is stopped once, the leader among them, and nothing that was acknowledged is missing afterwards.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Writes_continue_while_any_one_of_three_members_is_stopped()
    {
        var counter = Counter.Start(_group.Nodes[0].System);
        // The first start of the group needs all three members.
        Assert.Empty(await counter.StateAsync());
        var expected = 0;
        foreach (var away in new[] { _group.Nodes[1], _group.Nodes[2] })
        {
            await away.StopAsync();
            for (var i = 0; i < 20; i++)
                await counter.AddAsync(++expected);
            away.Start();
        }

        await _group.Nodes[0].StopAsync();
        var next = Counter.Start(_group.Nodes[1].System);
        Assert.Equal(Enumerable.Range(1, expected), await next.StateAsync());
        await next.AddAsync(++expected);
        _group.Nodes[0].Start();
        Assert.Equal(Enumerable.Range(1, expected), await Counter.Start(_group.Nodes[2].System).StateAsync());
    }

    /// <summary>
    /// Without a majority, the outcome of a write is unknown, and the actor stops. Its successor recovers the event if
    /// it was stored.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Incarnation_stops_without_a_majority_and_its_successor_recovers_what_is_stored()
    {
        var counter = Counter.Start(_group.Nodes[0].System);
        await counter.AddAsync(1);
        await _group.Nodes[1].StopAsync();
        await _group.Nodes[2].StopAsync();
        counter.Actor.Tell(new Counter.Add(2));
        Assert.Contains(
            "whether it has stored the change is unknown",
            (await counter.FailureAsync()).GetBaseException().Message
        );
        await counter.StoppedAsync();
        _group.Nodes[1].Start();
        await _group.AllAreMembersAsync();
        var state = await Counter.Start(_group.Nodes[0].System).StateAsync();
        Assert.True(state is [1] or [1, 2], $"[{string.Join(", ", state)}]");
    }

    /// <summary>
    /// One incarnation of a persistent actor that stores numbers. Reports the failures of the actor, and when it has
    /// stopped.
    /// </summary>
    private sealed record Counter(IActorRef Actor, ChannelReader<Exception> Failures, Task Stopped)
    {
        public const string Id = "counter";
        public const string JournalPlugin = "akka.persistence.journal.replicated";
        public const string SnapshotPlugin = "akka.persistence.snapshot-store.replicated";

        public sealed record Add(ulong Number);

        private sealed record GetState;

        private sealed record SaveAndDelete;

        private sealed record Done;

        public static Counter Start(ActorSystem system)
        {
            var failures = Channel.CreateUnbounded<Exception>();
            var actor = system.ActorOf(Props.Create(() => new Numbers(failures.Writer)));
            return new Counter(actor, failures.Reader, actor.WatchAsync());
        }

        /// <summary>Returns false if the actor stopped because its journal did not respond in time.</summary>
        public async Task<bool> StartsAsync() => await Task.WhenAny(StateAsync(), Stopped) != Stopped;

        public async Task AddAsync(int number)
        {
            var done = Actor.Ask<Done>(new Add((ulong)number), _timeout);
            if (await Task.WhenAny(done, Stopped) == done)
                await done;
            else
                throw await FailureAsync();
        }

        public Task SaveAndDeleteAsync() => Actor.Ask<Done>(new SaveAndDelete(), _timeout);

        public async Task<IReadOnlyList<int>> StateAsync() =>
            await Actor.Ask<IReadOnlyList<int>>(new GetState(), _timeout);

        public Task<Exception> FailureAsync() => Failures.ReadAsync().AsTask().WaitAsync(_timeout);

        public Task StoppedAsync() => Stopped.WaitAsync(_timeout);

        private sealed class Numbers : ReceivePersistentActor
        {
            private readonly List<int> _numbers = [];
            private readonly ChannelWriter<Exception> _failures;
            private IActorRef _waiting = ActorRefs.Nobody;

            public Numbers(ChannelWriter<Exception> failures)
            {
                _failures = failures;
                JournalPluginId = JournalPlugin;
                SnapshotPluginId = SnapshotPlugin;
                Recover<IdWindowExtended>(e => _numbers.Add((int)e.End));
                Recover<SnapshotOffer>(offer =>
                    _numbers.AddRange(((PlacementSnapshot)offer.Snapshot).Regions.Select(r => (int)r.Id))
                );
                Command<Add>(add => Persist(new IdWindowExtended { End = add.Number }, e =>
                    {
                        _numbers.Add((int)e.End);
                        Sender.Tell(new Done());
                    }));
                Command<GetState>(_ => Sender.Tell(_numbers.ToArray()));
                Command<SaveAndDelete>(_ =>
                {
                    _waiting = Sender;
                    SaveSnapshot(
                        new PlacementSnapshot
                        {
                            Regions = { _numbers.Select(n => new Protocol.Metapb.Region { Id = (ulong)n }) },
                        }
                    );
                });
                Command<SaveSnapshotSuccess>(saved => DeleteMessages(saved.Metadata.SequenceNr));
                Command<DeleteMessagesSuccess>(_ => _waiting.Tell(new Done()));
            }

            public override string PersistenceId => Id;

            protected override void OnRecoveryFailure(Exception reason, object? message = null) =>
                _failures.TryWrite(reason);

            protected override void OnPersistFailure(Exception cause, object @event, long sequenceNr) =>
                _failures.TryWrite(cause);
        }
    }
}
