using System.Runtime.InteropServices;
using RocksDbSharp;
using TiKvActors.Storage.Resources;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Storage.Tests;

public sealed class ResourceTests
{
    private const long MiB = 1 << 20;

    [Fact]
    public void Heap_limit_shrinks_the_queues_and_leaves_the_block_cache_alone()
    {
        var free = ResourceBudget.Of(new ProcessLimits(16_384 * MiB, 16_384 * MiB, 65_536), share: 1);
        var limited = ResourceBudget.Of(new ProcessLimits(16_384 * MiB, 1536 * MiB, 65_536), share: 1);
        Assert.Equal((3456 * MiB, 3456 * MiB), (free.BlockCacheBytes, limited.BlockCacheBytes));
        Assert.Equal((96 * MiB, 256 * MiB), (limited.RequestBytes, limited.ResponseBytes));
    }

    [Fact]
    public void Disposed_account_has_released_everything_and_takes_no_more()
    {
        var quota = new MemoryQuota(100);
        var account = new MemoryAccount(quota);
        Assert.True(account.TryTake(60));
        Assert.False(quota.TryTake(20, upTo: 0.75));
        Assert.True(account.TryTake(40));
        account.Release(30);
        Assert.Equal(70, quota.Bytes);
        account.Dispose();
        account.Release(70);
        Assert.False(account.TryTake(1));
        Assert.Equal(0, quota.Bytes);
    }

    [Theory]
    [InlineData(1024)]
    [InlineData(65_536)]
    [InlineData(int.MaxValue)]
    public void Clients_are_refused_first_and_no_connection_gets_the_descriptors_for_files(long limit)
    {
        var client = FileDescriptors.FirstRefused(ConnectionKind.Client, limit);
        var management = FileDescriptors.FirstRefused(ConnectionKind.Management, limit);
        var node = FileDescriptors.FirstRefused(ConnectionKind.Node, limit);
        Assert.True(limit / 2 < client && client < management && management < node);
        Assert.True(limit - node >= FileDescriptors.ForSstFiles(limit) + 128);
    }

    [Fact]
    public void Lack_of_descriptors_is_named_and_is_no_damage()
    {
        var cause = new RocksDbException(
            Marshal.StringToHGlobalAnsi(
                "IO error: While open a file for appending: /data/000012.log: Too many open files"
            )
        );
        var failure = Assert.Throws<StorageException>(() =>
            DiskErrors.TranslateErrors<int>("/data", () => throw cause)
        );
        Assert.Contains("ulimit -n", failure.Message);
        Assert.False(DiskErrors.IsDamage(failure));
    }

    /// <summary>A link to itself makes opening the file fail, as a lack of descriptors or of disk space does.</summary>
    [Fact]
    public void Lock_file_that_cannot_be_opened_is_not_blamed_on_another_process()
    {
        Needs.Unix("symbolic links");
        using var directory = new TemporaryDirectory();
        File.CreateSymbolicLink(directory.File("LOCK"), "LOCK");
        Assert.Throws<StorageException>(() => StoreEngines.Open(directory.Path));
    }
}
