using System.Runtime.CompilerServices;
using Akka.Actor;
using Akka.Configuration;
using Akka.Dispatch;
using Akka.Dispatch.MessageQueues;
using TiKvActors.Actors.Journal;
using TiKvActors.Protocol;
using TiKvActors.Regions.Peers;

namespace TiKvActors.Actors.Tests.Harness;

/// <summary>Counts the messages of all actors in a system, and can stop the ticks of its store.</summary>
internal sealed class CountingMailbox(Settings settings, Config config)
    : MailboxType(settings, config),
        IProducesMessageQueue<CountingMailbox.Queue>
{
    public static readonly string Hocon = $"""
        akka.actor.default-mailbox.mailbox-type = "{typeof(CountingMailbox).AssemblyQualifiedName}"
        akka.actor.mailbox.unbounded-queue-based.mailbox-type = "{typeof(CountingMailbox).AssemblyQualifiedName}"
        akka.actor.mailbox.unbounded-deque-based.mailbox-type = "{typeof(CountingMailbox).AssemblyQualifiedName}"
        """;

    private static readonly ConditionalWeakTable<ActorSystem, Counts> _systems = [];

    public static Counts Of(ActorSystem system) => _systems.GetOrCreateValue(system);

    public override IMessageQueue Create(IActorRef owner, ActorSystem system) =>
        new Queue(
            Of(system),
            owner.Path.ToStringWithoutAddress().StartsWith("/user/tikv/store", StringComparison.Ordinal)
        );

    internal sealed class Counts
    {
        public long Messages,
            Requests,
            RaftMessages,
            RaftBytes,
            JournalEvents,
            JournalBytes;
        public volatile bool DropsTicks;
    }

    internal sealed class Queue(Counts counts, bool isOfStore)
        : DequeWrapperMessageQueue(new UnboundedMessageQueue()),
            IMessageQueue,
            IUnboundedDequeBasedMessageQueueSemantics
    {
        void IMessageQueue.Enqueue(IActorRef receiver, Envelope envelope)
        {
            switch (isOfStore || envelope.Message is Append ? envelope.Message : null)
            {
                // Akka's class for the messages of timers is not public.
                case { } timer when counts.DropsTicks && timer.GetType().GetProperty("Key")?.GetValue(timer) is "tick":
                    return;
                case StoreRaftBatch { Batch.Msgs: var messages } batch:
                    Interlocked.Add(ref counts.RaftMessages, messages.Count);
                    Interlocked.Add(ref counts.RaftBytes, batch.CalculateSize());
                    break;
                case PeerMessage.Submit or PeerMessage.SubmitInternal:
                    Interlocked.Increment(ref counts.Requests);
                    break;
                case Append { Event: RaftAdvanced advanced }:
                    Interlocked.Increment(ref counts.JournalEvents);
                    Interlocked.Add(ref counts.JournalBytes, advanced.CalculateSize());
                    break;
            }

            Interlocked.Increment(ref counts.Messages);
            Enqueue(receiver, envelope);
        }
    }
}
