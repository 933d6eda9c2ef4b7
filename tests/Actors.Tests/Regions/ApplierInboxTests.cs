using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Actors.Tests.Regions;

public sealed class ApplierInboxTests
{
    private readonly CountingRef _applier = new();
    private readonly ApplierInbox _inbox;

    public ApplierInboxTests() => _inbox = new ApplierInbox(_ => _applier);

    [Theory]
    [InlineData(true, false, 100, 0)]
    [InlineData(false, false, 100, 1)]
    [InlineData(true, true, 100, 1)]
    [InlineData(true, false, 32 << 10, 1)]
    public void Only_small_entries_that_nothing_awaits_wait_for_the_timer(
        bool hasTimer,
        bool isAwaited,
        int bytes,
        int wakeUps
    )
    {
        _inbox.NoteTimer(hasTimer);
        _inbox.Tell(Entries(bytes, isAwaited), _applier);
        Assert.Equal(wakeUps, _applier.Messages);
    }

    [Fact]
    public void Applier_is_woken_once_until_it_takes_the_messages_in_their_order()
    {
        _inbox.NoteTimer(isRunning: true);
        object[] messages = [Entries(1, false), new Applier.Unregister(1), Entries(1, true)];
        for (var round = 1; round <= 2; round++)
        {
            foreach (var message in messages)
                _inbox.Tell(message, _applier);
            Assert.Equal(round, _applier.Messages);
            Assert.Equal(messages, _inbox.TakeAll().Select(e => e.Message).ToArray());
        }
    }

    private static Applier.Apply Entries(int bytes, bool isAwaited) =>
        new(1, [new Entry { Data = ByteString.CopyFrom(new byte[bytes]) }], isAwaited);

    private sealed class CountingRef : MinimalActorRef
    {
        public int Messages { get; private set; }

        public override ActorPath Path { get; } = new RootActorPath(Address.AllSystems);

        public override IActorRefProvider Provider => throw new NotSupportedException();

        protected override void TellInternal(object message, IActorRef sender) => Messages++;
    }
}
