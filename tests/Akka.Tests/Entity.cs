using Akka.Actor;
using Akka.Persistence;
using TiKvActors.Client;
using TiKvActors.Persistence;

namespace TiKvActors.Akka.Tests;

/// <summary>One incarnation of a persistent actor that does what the test says.</summary>
/// <param name="plugin">Null for the default plugins.</param>
internal sealed class Entity(ActorSystem system, string id, string? plugin)
{
    private readonly IActorRef _actor = system.ActorOf(Props.Create(() => new Puppet(id, plugin)));

    /// <summary>Returns the snapshot and the events that the actor has recovered.</summary>
    public Task<List<object>> RecoveredAsync() => AskAsync<List<object>>(actor => actor.Caller.Tell(actor.Recovered));

    /// <returns>The last sequence number.</returns>
    /// <exception cref="InvalidDataException">
    /// The journal has rejected the events. A failure is thrown as it is.
    /// </exception>
    public Task<long> PersistAsync(params object[] events) =>
        AskAsync<long>(actor =>
        {
            actor.PersistAll(events, _ => { });
            actor.DeferAsync(actor.Caller, caller => caller.Tell(actor.LastSequenceNr));
        });

    /// <returns>Why the journal has rejected the events; null if it has stored them.</returns>
    public async Task<Exception?> PersistWithAsync(Func<ITransaction, Task> writes, params object[] events)
    {
        var error = await Record.ExceptionAsync(() =>
            AskAsync<long>(actor =>
            {
                actor.PersistAllWith(events, writes, _ => { });
                actor.DeferAsync(actor.Caller, caller => caller.Tell(actor.LastSequenceNr));
            })
        );
        return error is null or InvalidDataException ? error?.InnerException : throw error;
    }

    /// <summary>Persists independent events, without waiting in between.</summary>
    public Task PersistEachAsync(IEnumerable<object> events) =>
        AskAsync<long>(actor =>
        {
#pragma warning disable AK1006 // PersistAllAsync would make the events one atomic write.
            foreach (var one in events)
                actor.PersistAsync(one, _ => { });
#pragma warning restore AK1006
            actor.DeferAsync(actor.Caller, caller => caller.Tell(actor.LastSequenceNr));
        });

    public Task SaveSnapshotAsync(object state) => AskAsync<SaveSnapshotSuccess>(actor => actor.SaveSnapshot(state));

    public Task DeleteAsync(long to) => AskAsync<DeleteMessagesSuccess>(actor => actor.DeleteMessages(to));

    public Task DeleteSnapshotAsync(long sequenceNr) =>
        AskAsync<DeleteSnapshotSuccess>(actor => actor.DeleteSnapshot(sequenceNr));

    public Task DeleteSnapshotsAsync() =>
        AskAsync<DeleteSnapshotsSuccess>(actor => actor.DeleteSnapshots(SnapshotSelectionCriteria.Latest));

    private Task<T> AskAsync<T>(Action<Puppet> command) => _actor.Ask<T>(command, Application.Timeout);

    private sealed class Puppet : ReceivePersistentActor
    {
        public Puppet(string id, string? plugin)
        {
            PersistenceId = id;
            if (plugin is not null)
            {
                JournalPluginId = $"akka.persistence.journal.{plugin}";
                SnapshotPluginId = $"akka.persistence.snapshot-store.{plugin}";
            }
            Recover<RecoveryCompleted>(_ => { });
            RecoverAny(message => Recovered.Add(message is SnapshotOffer offer ? offer.Snapshot : message));
            Command<Action<Puppet>>(command =>
            {
                Caller = Sender;
                command(this);
            });
            Command<SaveSnapshotFailure>(failure => Caller.Tell(new Status.Failure(failure.Cause)));
            Command<DeleteSnapshotFailure>(failure => Caller.Tell(new Status.Failure(failure.Cause)));
            Command<DeleteSnapshotsFailure>(failure => Caller.Tell(new Status.Failure(failure.Cause)));
            Command<DeleteMessagesFailure>(failure => Caller.Tell(new Status.Failure(failure.Cause)));
            CommandAny(response => Caller.Tell(response));
        }

        public override string PersistenceId { get; }

        public List<object> Recovered { get; } = [];

        public IActorRef Caller { get; private set; } = ActorRefs.Nobody;

        protected override void PreRestart(Exception reason, object message)
        {
            Caller.Tell(new Status.Failure(reason));
            base.PreRestart(reason, message);
        }

        protected override void OnPersistFailure(Exception cause, object @event, long sequenceNr) =>
            Caller.Tell(new Status.Failure(cause));

        protected override void OnPersistRejected(Exception cause, object @event, long sequenceNr) =>
            Caller.Tell(new Status.Failure(new InvalidDataException(cause.Message, cause)));
    }
}
