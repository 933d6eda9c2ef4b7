using System.Threading.Channels;
using Akka.Actor;
using Akka.Persistence;

namespace TiKvActors.ClusterSupport.Persistence;

/// <summary>Tests that every journal plugin must pass.</summary>
public abstract class JournalPluginTests : PluginTests
{
    protected const long All = long.MaxValue;

    protected string Writer { get; } = Guid.NewGuid().ToString();

    protected IActorRef Journal => global::Akka.Persistence.Persistence.Instance.Apply(System).JournalFor(PluginId);

    protected abstract string PluginId { get; }

    // ---- Replay. Both bounds of a range are inclusive.

    [Theory]
    [InlineData(0, All, All, new long[] { 1, 2, 3, 4, 5 })]
    [InlineData(1, All, All, new long[] { 1, 2, 3, 4, 5 })]
    [InlineData(3, All, All, new long[] { 3, 4, 5 })]
    [InlineData(6, All, All, new long[] { })]
    [InlineData(0, 3, All, new long[] { 1, 2, 3 })]
    [InlineData(0, 99, All, new long[] { 1, 2, 3, 4, 5 })]
    [InlineData(0, 0, All, new long[] { })]
    [InlineData(0, All, 3, new long[] { 1, 2, 3 })]
    [InlineData(0, All, 99, new long[] { 1, 2, 3, 4, 5 })]
    [InlineData(2, 4, All, new long[] { 2, 3, 4 })]
    [InlineData(2, 4, 2, new long[] { 2, 3 })]
    [InlineData(2, 2, All, new long[] { 2 })]
    [InlineData(2, 4, 1, new long[] { 2 })]
    [InlineData(2, 4, 0, new long[] { })]
    [InlineData(3, 2, All, new long[] { })]
    public async Task Replay_returns_the_events_within_its_bounds_and_its_limit(
        long from,
        long to,
        long max,
        long[] expected
    )
    {
        await Write(Id, 1, 5);
        await Write($"{Id}2", 1, 2);
        await HoldsAlsoAfterReopening(async () =>
        {
            var replay = await Replay(Id, from, to, max);
            Assert.Equal(expected, replay.Numbers);
            Assert.Equal(5, replay.Highest);
        });
    }

    [Fact]
    public async Task Event_is_read_back_as_it_was_written()
    {
        await Write(Id, 1, 2);
        await HoldsAlsoAfterReopening(async () =>
        {
            var events = (await Replay(Id)).Events;
            Assert.All(events, e =>
            {
                Assert.Equal((Id, Writer, "", false), (e.PersistenceId, e.WriterGuid, e.Manifest, e.IsDeleted));
                Assert.Equal(Event($"{Id} {e.SequenceNr}"), e.Payload);
            });
        });
    }

    [Fact]
    public async Task Unknown_id_has_no_events_and_sequence_number_0()
    {
        await Write(Id, 1, 5);
        await HoldsAlsoAfterReopening(async () =>
        {
            foreach (var id in new[] { Id[..^1] + "3", Id[..^2], $"{Id}/3", "" })
            {
                var replay = await Replay(id);
                Assert.Empty(replay.Numbers);
                Assert.Equal(0, replay.Highest);
            }
        });
    }

    // ---- Deletion

    [Theory]
    [InlineData(0, new long[] { 1, 2, 3, 4, 5 })]
    [InlineData(1, new long[] { 2, 3, 4, 5 })]
    [InlineData(3, new long[] { 4, 5 })]
    [InlineData(4, new long[] { 5 })]
    [InlineData(5, new long[] { })]
    [InlineData(6, new long[] { })]
    [InlineData(All, new long[] { })]
    public async Task Deletion_removes_events_up_to_a_number_and_keeps_the_highest_number(long to, long[] left)
    {
        await Write(Id, 1, 5);
        await Write($"{Id}2", 1, 3);
        await Delete(Id, to);
        await HoldsAlsoAfterReopening(async () =>
        {
            var replay = await Replay(Id);
            Assert.Equal(left, replay.Numbers);
            Assert.Equal(5, replay.Highest);
            Assert.Equal(5, (await Replay(Id, 0, 0, 0)).Highest);
            Assert.Equal([1, 2, 3], (await Replay($"{Id}2")).Numbers);
        });
    }

    [Fact]
    public async Task Replay_that_begins_at_a_deleted_event_returns_the_remaining_ones()
    {
        await Write(Id, 1, 10);
        await Delete(Id, 6);
        await HoldsAlsoAfterReopening(async () =>
        {
            Assert.Equal([7, 8], (await Replay(Id, 3, All, 2)).Numbers);
            Assert.Equal([7], (await Replay(Id, 6, 7, All)).Numbers);
            Assert.Empty((await Replay(Id, 1, 6, All)).Numbers);
        });
    }

    [Fact]
    public async Task Deletion_up_to_an_earlier_number_restores_nothing()
    {
        await Write(Id, 1, 10);
        await Delete(Id, 3);
        await Delete(Id, 7);
        await Delete(Id, 2);
        await HoldsAlsoAfterReopening(async () => Assert.Equal([8, 9, 10], (await Replay(Id)).Numbers));
    }

    [Fact]
    public async Task Sequence_numbers_continue_after_all_events_were_deleted()
    {
        await Write(Id, 1, 5);
        await Delete(Id, All);
        await HoldsAlsoAfterReopening(async () => Assert.Equal(5, (await Replay(Id)).Highest));
        await Write(Id, 6, 7);
        await HoldsAlsoAfterReopening(async () =>
        {
            var replay = await Replay(Id);
            Assert.Equal([6, 7], replay.Numbers);
            Assert.Equal(7, replay.Highest);
        });
        await Delete(Id, 7);
        await HoldsAlsoAfterReopening(async () => Assert.Equal(7, (await Replay(Id)).Highest));
    }

    [Fact]
    public async Task Deletion_for_an_unknown_id_succeeds_and_creates_nothing()
    {
        await Delete("nobody", 5);
        await HoldsAlsoAfterReopening(async () => Assert.Equal(0, (await Replay("nobody")).Highest));
        await Write("nobody", 1, 1);
        await HoldsAlsoAfterReopening(async () => Assert.Equal([1], (await Replay("nobody")).Numbers));
    }

    [Fact]
    public async Task A_deletion_covers_the_writes_before_it_and_none_after_it()
    {
        var (actor, received) = Listener.Start(System);
        // Don't wait in between, so that all messages are in the journal's mailbox at the same time.
        Journal.Tell(Writes(Id, 1, 5, actor));
        Journal.Tell(new DeleteMessagesTo(Id, 3, actor));
        Journal.Tell(Writes(Id, 6, 8, actor));
        Journal.Tell(new ReplayMessages(0, All, All, Id, actor));
        await Responds(received, 8 + 2 + 1);
        await HoldsAlsoAfterReopening(async () =>
        {
            var replay = await Replay(Id);
            Assert.Equal([4, 5, 6, 7, 8], replay.Numbers);
            Assert.Equal(8, replay.Highest);
        });
    }

    // ---- Writing

    [Fact]
    public async Task Write_is_acknowledged_for_the_batch_and_then_for_each_event_in_order()
    {
        var (actor, received) = Listener.Start(System);
        Journal.Tell(Writes(Id, 1, 3, actor));
        Assert.IsType<WriteMessagesSuccessful>(await received.ReadAsync().AsTask().WaitAsync(Timeout));
        for (var n = 1; n <= 3; n++)
        {
            var success = Assert.IsType<WriteMessageSuccess>(await received.ReadAsync().AsTask().WaitAsync(Timeout));
            Assert.Equal((n, 1), (success.Persistent.SequenceNr, success.ActorInstanceId));
        }
    }

    [Fact]
    public async Task A_replay_sees_every_write_that_was_sent_before_it()
    {
        for (var n = 1L; n <= 50; n++)
        {
            var (actor, received) = Listener.Start(System);
            Journal.Tell(Writes(Id, n, n, actor));
            Journal.Tell(new ReplayMessages(0, All, All, Id, actor));
            var responses = await Responds(received, 2 + (int)n + 1);
            Assert.Equal(n, responses.OfType<RecoverySuccess>().Single().HighestSequenceNr);
        }
    }

    [Fact]
    public async Task Concurrent_writes_of_different_ids_do_not_mix()
    {
        const int ids = 200;
        await Task.WhenAll(
            Enumerable
                .Range(0, ids)
                .Select(async i =>
                {
                    await Write($"id/{i}", 1, 1 + i % 5);
                    if (i % 3 == 0)
                        await Delete($"id/{i}", 1);
                    await Write($"id/{i}", 2 + i % 5, 8);
                })
        );
        await HoldsAlsoAfterReopening(async () =>
        {
            var replays = await Task.WhenAll(Enumerable.Range(0, ids).Select(i => Replay($"id/{i}")));
            for (var i = 0; i < ids; i++)
            {
                Assert.Equal(Enumerable.Range(1, 8).Skip(i % 3 == 0 ? 1 : 0).Select(n => (long)n), replays[i].Numbers);
                Assert.All(replays[i].Events, e => Assert.Equal(Event($"id/{i} {e.SequenceNr}"), e.Payload));
            }
        });
    }

    [Theory]
    [MemberData(nameof(Payloads))]
    public async Task Every_kind_of_payload_is_read_back_unchanged(string manifest)
    {
        var (actor, received) = Listener.Start(System);
        Journal.Tell(new WriteMessages([Single(1, Samples[manifest], actor)], actor, 1));
        await Responds(received, 2);
        await HoldsAlsoAfterReopening(async () =>
        {
            Assert.Equal(Samples[manifest], (await Replay(Id)).Events.Single().Payload);
            Assert.Equal((1000, manifest), StoredWith());
        });
    }

    /// <summary>
    /// Returns the stored serializer id and manifest of the only event of <see cref="PluginTests.Id"/>.
    /// </summary>
    protected abstract (int SerializerId, string Manifest) StoredWith();

    protected sealed record Replayed(IReadOnlyList<IPersistentRepresentation> Events, long Highest)
    {
        public IEnumerable<long> Numbers => Events.Select(e => e.SequenceNr);
    }

    protected async Task<Replayed> Replay(string id, long from = 0, long to = All, long max = All)
    {
        var (actor, received) = Listener.Start(System);
        Journal.Tell(new ReplayMessages(from, to, max, id, actor));
        var events = new List<IPersistentRepresentation>();
        while (true)
        {
            switch (await received.ReadAsync().AsTask().WaitAsync(Timeout))
            {
                case ReplayedMessage replayed:
                    events.Add(replayed.Persistent);
                    break;
                case RecoverySuccess success:
                    return new Replayed(events, success.HighestSequenceNr);
                case ReplayMessagesFailure failure:
                    throw failure.Cause;
            }
        }
    }

    protected async Task Write(string id, long first, long last)
    {
        if (last < first)
            return;
        var (actor, received) = Listener.Start(System);
        Journal.Tell(Writes(id, first, last, actor));
        var responses = await Responds(received, 1 + (int)(last - first + 1));
        Assert.All(responses.Skip(1), a => Assert.IsType<WriteMessageSuccess>(a));
    }

    protected async Task Delete(string id, long to)
    {
        var (actor, received) = Listener.Start(System);
        Journal.Tell(new DeleteMessagesTo(id, to, actor));
        Assert.Equal(new DeleteMessagesSuccess(to), (await Responds(received, 1))[0]);
    }

    protected static async Task<List<object>> Responds(ChannelReader<object> received, int count)
    {
        var responses = new List<object>();
        while (responses.Count < count)
            responses.Add(await received.ReadAsync().AsTask().WaitAsync(Timeout));
        return responses;
    }

    protected WriteMessages Writes(string id, long first, long last, IActorRef actor) =>
        new(
            [
                .. Enumerable
                    .Range(0, (int)(last - first + 1))
                    .Select(i => new AtomicWrite(Represent(first + i, Event($"{id} {first + i}"), actor, id))),
            ],
            actor,
            1
        );

    protected AtomicWrite Single(long number, object payload, IActorRef actor) =>
        new(Represent(number, payload, actor));

    protected Persistent Represent(long number, object payload, IActorRef actor, string? id = null) =>
        new(payload, number, id ?? Id, "", false, actor, Writer, 1_700_000_000);
}
