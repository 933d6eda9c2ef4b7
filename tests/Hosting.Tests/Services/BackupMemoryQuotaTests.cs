using TiKvActors.Node.Grpc.Services;
using TiKvActors.Protocol;

namespace TiKvActors.Hosting.Tests.Services;

public sealed class BackupMemoryQuotaTests
{
    private static readonly TimeSpan _timeout = TimeSpan.FromMinutes(1);
    private static readonly ChunkTask _copy = new() { Copy = new() };

    /// <summary>Has space for two copies.</summary>
    private readonly BackupMemoryQuota _memory = new(48 << 20);

    [Fact]
    public async Task Chunk_waits_until_the_running_ones_leave_room_for_its_rows()
    {
        var first = await TakeAsync(_copy);
        var second = await TakeAsync(_copy);

        var small = TakeAsync(RestoreOf(mebibytes: 20));
        var large = TakeAsync(RestoreOf(mebibytes: 100));
        Assert.False(small.IsCompleted);
        first.Dispose();
        (await small).Dispose();
        Assert.False(large.IsCompleted);
        second.Dispose();

        (await large).Dispose();
    }

    [Fact]
    public async Task Chunk_whose_job_ends_while_it_waits_keeps_no_memory()
    {
        var running = await TakeAsync(_copy);

        await Assert.ThrowsAsync<IOException>(() =>
            _memory.TakeAsync(RestoreOf(mebibytes: 48), EndAsync, default).WaitAsync(_timeout)
        );

        (await TakeAsync(RestoreOf(mebibytes: 48))).Dispose();

        Task EndAsync()
        {
            // The waiting chunk gets its memory just as its job ends.
            running.Dispose();
            throw new IOException();
        }
    }

    private static ChunkTask RestoreOf(int mebibytes) =>
        new() { Restore = new() { Parts = { new BackupPart { File = new() { RowBytes = mebibytes << 20 } } } } };

    private Task<IDisposable> TakeAsync(ChunkTask order) =>
        _memory.TakeAsync(order, () => Task.CompletedTask, default).WaitAsync(_timeout);
}
