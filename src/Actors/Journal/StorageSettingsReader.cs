using Akka.Configuration;
using TiKvActors.Storage;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Journal;

/// <summary>Reads <see cref="StorageSettings"/> from the configuration of an actor system.</summary>
public static class StorageSettingsReader
{
    extension(StorageSettings)
    {
        /// <param name="config">
        /// The configuration of an actor system; missing settings come from reference.conf.
        /// </param>
        /// <exception cref="ArgumentException">
        /// A value is out of range; the message names the setting and the value.
        /// </exception>
        public static StorageSettings From(Config config) => StorageSettings.From(config, ResourceBudget.From(config));

        /// <param name="config">
        /// The configuration of an actor system; missing settings come from reference.conf.
        /// </param>
        /// <param name="budget">The values of settings that say <c>auto</c>.</param>
        /// <exception cref="ArgumentException">
        /// A value is out of range; the message names the setting and the value.
        /// </exception>
        public static StorageSettings From(Config config, ResourceBudget budget)
        {
            var storage = config.WithFallback(StorageHocon.Reference()).GetConfig("tikv.storage");
            return new StorageSettings
            {
                BlockCacheBytes = storage.IsAuto("block-cache-size")
                    ? budget.BlockCacheBytes
                    : Bytes(storage, "block-cache-size", 1 << 20),
                Data = Engine(storage.GetConfig("data"), "data", budget.WriteBufferBytes, budget.OpenDataFiles),
                Raft = Engine(storage.GetConfig("raft"), "raft", budget.WriteBufferBytes, budget.OpenJournalFiles),
                JournalWriteTimeout = Positive(storage, "journal.write-timeout"),
                DataWriteTimeout = Positive(storage, "data.write-timeout"),
                ReplayChunkEvents = Count(storage, "journal.replay-chunk-events"),
                SnapshotChunkBytes = checked((int)Bytes(storage, "snapshot-chunk-size", 1 << 10)),
                CloseTimeout = Positive(storage, "close-timeout"),
            };
        }
    }

    private static EngineSettings Engine(Config engine, string name, long autoBufferBytes, int autoOpenFiles) =>
        new()
        {
            WriteBufferBytes = engine.IsAuto("write-buffer-size")
                ? autoBufferBytes
                : Bytes(engine, "write-buffer-size", 64 << 10),
            MaxWriteBuffers = Count(engine, "max-write-buffers"),
            MaxWalBytes = Bytes(engine, "max-wal-size", 1 << 20),
            MaxBackgroundCompactions = Count(engine, "max-background-compactions"),
            MaxBackgroundFlushes = Count(engine, "max-background-flushes"),
            MaxOpenFiles = engine.IsAuto("max-open-files") ? autoOpenFiles : FileCount(engine, name),
            BloomBitsPerKey = Count(engine, "bloom-bits-per-key"),
        };

    private static long Bytes(Config config, string key, long least) =>
        config.ReadByteSize(key) is { } bytes && bytes >= least
            ? bytes
            : throw Invalid(key, config.GetString(key), $"at least {least} bytes");

    private static int FileCount(Config engine, string name)
    {
        var files = engine.ReadInt("max-open-files");
        return files is -1 or > 0 ? files : throw Invalid($"{name}.max-open-files", files, "auto, -1 or positive");
    }

    private static int Count(Config config, string key)
    {
        var count = config.ReadInt(key);
        return count > 0 ? count : throw Invalid(key, count, "positive");
    }

    private static TimeSpan Positive(Config config, string key)
    {
        var time = config.ReadTimeSpan(key);
        return time > TimeSpan.Zero ? time : throw Invalid(key, time, "positive");
    }

    private static ArgumentException Invalid(string key, object value, string allowed) =>
        new($"tikv.storage: {key} = {value} is not allowed, it must be {allowed}");
}
