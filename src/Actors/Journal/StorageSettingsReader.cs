using Akka.Configuration;
using TiKvActors.Storage;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Journal;

/// <summary>Reads <see cref="StorageSettings"/> from the configuration of an actor system.</summary>
internal static class StorageSettingsReader
{
    extension(StorageSettings)
    {
        /// <param name="config">
        /// The configuration of an actor system; missing settings come from reference.conf.
        /// </param>
        /// <exception cref="ConfigurationException">
        /// A value is out of range; the message names the setting and the value.
        /// </exception>
        public static StorageSettings From(Config config) => StorageSettings.From(config, ResourceBudget.From(config));

        /// <param name="config">
        /// The configuration of an actor system; missing settings come from reference.conf.
        /// </param>
        /// <param name="budget">The values of settings that say <c>auto</c>.</param>
        /// <exception cref="ConfigurationException">
        /// A value is out of range; the message names the setting and the value.
        /// </exception>
        public static StorageSettings From(Config config, ResourceBudget budget)
        {
            var storage = new SettingsSection(config.WithFallback(StorageHocon.Reference()), "tikv.storage");
            return new StorageSettings
            {
                BlockCacheBytes = storage.Size("block-cache-size", min: 1 << 20, auto: budget.BlockCacheBytes),
                Data = Engine(storage.Section("data"), budget.WriteBufferBytes, budget.OpenDataFiles),
                Raft = Engine(storage.Section("raft"), budget.WriteBufferBytes, budget.OpenJournalFiles),
                JournalWriteTimeout = storage.PositiveTime("journal.write-timeout"),
                DataWriteTimeout = storage.PositiveTime("data.write-timeout"),
                ReplayChunkEvents = storage.Count("journal.replay-chunk-events"),
                SnapshotChunkBytes = storage.Size32("snapshot-chunk-size", min: 1 << 10),
                CloseTimeout = storage.PositiveTime("close-timeout"),
            };
        }
    }

    private static EngineSettings Engine(SettingsSection engine, long autoBufferBytes, int autoOpenFiles) =>
        new()
        {
            WriteBufferBytes = engine.Size("write-buffer-size", min: 64 << 10, auto: autoBufferBytes),
            MaxWriteBuffers = engine.Count("max-write-buffers"),
            MaxWalBytes = engine.Size("max-wal-size", min: 1 << 20),
            MaxBackgroundCompactions = engine.CountByCores("max-background-compactions", coresForEach: 4, min: 2),
            MaxBackgroundFlushes = engine.CountByCores("max-background-flushes", coresForEach: 8, min: 1),
            MaxOpenFiles = engine.IsAuto("max-open-files") ? autoOpenFiles : FileCount(engine),
            TableFileBytes = engine.Size("table-file-size", min: 64 << 10),
            BloomBitsPerKey = engine.Count("bloom-bits-per-key"),
        };

    private static int FileCount(SettingsSection engine)
    {
        var files = engine.WholeNumber("max-open-files");
        return files is -1 or > 0 ? files : throw engine.Invalid("max-open-files", "auto, -1 or positive");
    }
}
