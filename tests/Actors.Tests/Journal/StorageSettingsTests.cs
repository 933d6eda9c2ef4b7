using Akka.Configuration;
using TiKvActors.Actors.Journal;
using TiKvActors.Storage;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Tests.Journal;

public sealed class StorageSettingsTests
{
    private const long MiB = 1 << 20;

    private static readonly ResourceBudget _ample = new(MemoryBytes: 8L << 30, HeapBytes: 4L << 30, SstFiles: 8192);

    [Fact]
    public void Settings_of_reference_conf_are_the_defaults_of_the_code() =>
        Assert.Equal(
            StorageSettings.Default with
            {
                BlockCacheBytes = 1408 * MiB,
                Data = StorageSettings.Default.Data with
                {
                    MaxOpenFiles = 8192 - 256,
                    MaxBackgroundCompactions = Math.Max(2, Environment.ProcessorCount / 4),
                    MaxBackgroundFlushes = Math.Max(1, Environment.ProcessorCount / 8),
                },
            },
            StorageSettings.From(StorageHocon.Reference(), _ample)
        );

    [Fact]
    public void Settings_out_of_range_are_refused_by_name()
    {
        var config = ConfigurationFactory.ParseString("tikv.storage.data.write-buffer-size = 1");
        Assert.Contains(
            "write-buffer-size = 1",
            Assert.Throws<ConfigurationException>(() => StorageSettings.From(config)).Message
        );
        config = ConfigurationFactory.ParseString("tikv.storage.data.max-background-compactions = 0");
        Assert.Contains(
            "max-background-compactions = 0",
            Assert.Throws<ConfigurationException>(() => StorageSettings.From(config)).Message
        );
        config = ConfigurationFactory.ParseString("tikv.storage.data.write-buffer-size = 4 MiB");
        Assert.Equal(4 << 20, StorageSettings.From(config).Data.WriteBufferBytes);
        Assert.Equal(StorageSettings.Default.Raft, StorageSettings.From(config, _ample).Raft);
    }

    [Theory]
    [InlineData(1024, 1)]
    [InlineData(2048, 1)]
    [InlineData(2048, 3)]
    [InlineData(65_536, 1)]
    [InlineData(65_536, 10)]
    public void Nodes_of_a_process_together_stay_within_its_container(long containerMiB, int nodes)
    {
        // These are the limits that .NET derives from a container's.
        var process = new ProcessLimits(containerMiB * MiB * 9 / 10, containerMiB * MiB * 3 / 4, Descriptors: 1024);
        var budget = ResourceBudget.Of(process, 1.0 / nodes);
        var storage = StorageSettings.From(Config.Empty, budget);
        var writeBuffers =
            (ColumnFamilies.Physical.Count() * EngineSettings.MaxWriteBuffers * storage.Data.WriteBufferBytes)
            + (EngineSettings.MaxWriteBuffers * storage.Raft.WriteBufferBytes);
        Assert.InRange(nodes * (storage.BlockCacheBytes + writeBuffers), 1, (containerMiB * MiB) - process.HeapBytes);
        var queues =
            budget.ReceivingBytes
            + budget.RequestBytes
            + budget.ResponseBytes
            + budget.CachedLogBytes
            + budget.LockBytes
            + budget.SessionBytes;
        Assert.InRange(nodes * queues, 1, process.HeapBytes / 2);
        var tables = nodes * (storage.Data.MaxOpenFiles + storage.Raft.MaxOpenFiles);
        Assert.InRange(tables, 1, Math.Max(nodes * 40, FileDescriptors.ForSstFiles(process.Descriptors)));
    }

    [Theory]
    [InlineData(1024)]
    [InlineData(2048)]
    [InlineData(4096)]
    [InlineData(65_536)]
    public void All_shares_of_the_heap_together_leave_a_margin(long containerMiB)
    {
        var process = new ProcessLimits(containerMiB * MiB * 9 / 10, containerMiB * MiB * 3 / 4, Descriptors: 1024);
        var budget = ResourceBudget.Of(process, share: 1);
        long[] shares =
        [
            2 * budget.ReceivingBytes,
            budget.RequestBytes,
            budget.ResponseBytes,
            budget.ComputedRowBytes,
            budget.FeedBytes,
            budget.CachedLogBytes,
            3 * budget.BacklogBytes,
            2 * budget.LinkBytes,
            budget.LockBytes,
            budget.SessionBytes,
            budget.BackupBytes,
        ];
        var limit = containerMiB < 4096 ? process.HeapBytes * 5 / 6 : budget.HeapBytes * 91 / 100;
        Assert.InRange(shares.Sum(), 1, limit);
    }

    [Fact]
    public void Settings_win_over_the_budget()
    {
        var config = ConfigurationFactory.ParseString(
            "tikv.resources.memory = 1 GiB, tikv.storage.data.max-open-files = -1"
        );
        Assert.Equal(
            (128 * MiB, -1),
            (StorageSettings.From(config).BlockCacheBytes, StorageSettings.From(config).Data.MaxOpenFiles)
        );
    }

    [Theory]
    [InlineData("tikv.resources.share = 0")]
    [InlineData("tikv.resources.share = 1.5")]
    [InlineData("tikv.resources.memory = 1 MiB")]
    public void Invalid_budget_is_refused_by_name(string setting) =>
        Assert.Contains(
            setting,
            Assert
                .Throws<ConfigurationException>(() => ResourceBudget.From(ConfigurationFactory.ParseString(setting)))
                .Message
        );
}
