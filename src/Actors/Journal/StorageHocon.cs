using Akka.Configuration;

namespace TiKvActors.Actors.Journal;

/// <summary>
/// The embedded reference.conf, with all settings of the storage and of the <c>rocksdb</c> journal and snapshot store.
/// </summary>
internal static class StorageHocon
{
    public const string JournalPluginId = "akka.persistence.journal.rocksdb";

    public const string SnapshotPluginId = "akka.persistence.snapshot-store.rocksdb";

    /// <summary>
    /// Returns reference.conf, as the fallback for the configuration of an actor system that uses the journal.
    /// </summary>
    public static Config Reference() =>
        ConfigurationFactory.FromResource("TiKvActors.Actors.Journal.reference.conf", typeof(StorageHocon).Assembly);
}
