using Akka.Configuration;
using TiKvActors.Storage;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Journal;

/// <summary>Reads <see cref="StorageSettings"/> from the configuration of an actor system.</summary>
internal static class StorageSettingsReader
{
    extension(StorageSettings)
    {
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
            var tikv = new SettingsSection(config.WithFallback(StorageHocon.Reference()), "tikv");
            var storage = tikv.Section("storage");
            var data = storage.Section("data");
            var internals = tikv.Section("internal.storage");
            return new StorageSettings
            {
                BlockCacheBytes = storage.Size("block-cache-size", min: 1 << 20, auto: budget.BlockCacheBytes),
                RecordCacheBytes = internals.IsAuto("record-cache-size") ? null : internals.Size("record-cache-size"),
                Data = new EngineSettings
                {
                    WriteBufferBytes = data.Size("write-buffer-size", min: 64 << 10, auto: budget.WriteBufferBytes),
                    MaxWalBytes = internals.Size("data.max-wal-size"),
                    MaxBackgroundCompactions = data.CountByCores("max-background-compactions", coresForEach: 4, min: 2),
                    MaxBackgroundFlushes = Math.Max(1, Environment.ProcessorCount / 8),
                    MaxOpenFiles = data.IsAuto("max-open-files") ? budget.OpenDataFiles : FileCount(data),
                    SstFileBytes = internals.Size("data.sst-file-size"),
                },
                Raft = StorageSettings.Default.Raft with
                {
                    WriteBufferBytes = internals.Size("raft.write-buffer-size", auto: budget.WriteBufferBytes),
                    MaxWalBytes = internals.Size("raft.max-wal-size"),
                    MaxOpenFiles = budget.OpenJournalFiles,
                },
                JournalWriteTimeout = storage.PositiveTime("journal.write-timeout"),
                DataWriteTimeout = storage.PositiveTime("data.write-timeout"),
                SnapshotChunkBytes = storage.Size32("snapshot-chunk-size", min: 1 << 10),
                CloseTimeout = internals.PositiveTime("close-timeout"),
            };
        }
    }

    private static int FileCount(SettingsSection engine)
    {
        var files = engine.WholeNumber("max-open-files");
        return files is -1 or > 0 ? files : throw engine.Invalid("max-open-files", "auto, -1 or positive");
    }
}
