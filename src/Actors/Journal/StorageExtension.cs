using Akka.Actor;
using TiKvActors.Storage;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Journal;

/// <summary>A persisted event with its sequence number.</summary>
internal readonly record struct JournalEvent(long SequenceNr, object Event);

/// <summary>
/// Gives the journal and the snapshot store of an actor system their engines, so that several actor systems in one
/// process can each have their own. The owner of the engines attaches them, and attaches new ones after it has closed
/// and reopened them. Thread-safe.
/// </summary>
internal sealed class StorageExtension : IExtension
{
    private readonly ExtendedActorSystem _system;
    private volatile StoreEngines? _engines;

    private StorageExtension(ExtendedActorSystem system)
    {
        _system = system;
        // Start Akka's scheduler now. It starts on the thread pool when it is first used, and blocks its callers until
        // it runs. Many recovering actors would block all threads of the pool, and so delay that start by half a
        // minute.
        system.Scheduler.Advanced.ScheduleOnce(TimeSpan.Zero, static () => { });
    }

    /// <exception cref="StorageException">
    /// No engines are attached: the store has not started, or is restarting.
    /// </exception>
    public StoreEngines Engines =>
        _engines
        ?? throw new StorageException(
            $"actor system {_system.Name} has no storage attached: the store has not started, or is restarting"
        );

    public static StorageExtension Get(ActorSystem system) => system.WithExtension<StorageExtension, Provider>();

    public void Attach(StoreEngines engines) => _engines = engines;

    /// <summary>
    /// Detaches the engines; call it before closing them. From then on the journal and the snapshot store fail all
    /// requests.
    /// </summary>
    public void Detach() => _engines = null;

    /// <summary>
    /// Reads durable events of a persistence id without recovering its actor, for example old Raft entries. Both bounds
    /// are inclusive. Stops early at <paramref name="maxBytes"/> of payload, but returns at least one event if there is
    /// one. Blocks on disk I/O.
    /// </summary>
    /// <exception cref="CorruptionException"/>
    public IReadOnlyList<JournalEvent> ReadEvents(string persistenceId, long from, long to, long maxBytes)
    {
        var stored = Engines.Journal.ReadEvents(persistenceId, from, to, maxBytes);
        var codec = new PayloadCodec(_system);
        return stored
            .Select(e => new JournalEvent(e.SequenceNr, codec.Decode(e.Payload, e.SerializerId, e.SerializerManifest)))
            .ToArray();
    }

    public sealed class Provider : ExtensionIdProvider<StorageExtension>
    {
        public override StorageExtension CreateExtension(ExtendedActorSystem system) => new(system);
    }
}
