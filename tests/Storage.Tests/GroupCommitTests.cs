using RocksDbSharp;
using TiKvActors.Storage.Journal;

namespace TiKvActors.Storage.Tests;

public class GroupCommitTests
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task Waiting_writes_are_committed_in_one_batch()
    {
        using var disk = new Disk();
        disk.Block();
        var first = disk.Submit("first");
        await disk.Arrived;
        var others = Enumerable.Range(0, 100).Select(i => disk.Submit($"{i}")).ToArray();
        Assert.False(first.IsCompleted);
        disk.Release();
        await Task.WhenAll(others.Append(first)).WaitAsync(_timeout);
        Assert.Equal([1, 100], disk.BatchSizes);
        Assert.Equal(new JournalStatistics(2, 101, 101, 101, 100), disk.Commits.Counters);
    }

    [Fact]
    public async Task Settled_waits_for_submitted_writes_and_writes_nothing()
    {
        using var disk = new Disk();
        Assert.True(disk.Commits.WhenDurable().IsCompletedSuccessfully);
        disk.Block();
        var write = disk.Submit("a");
        await disk.Arrived;
        var settled = disk.Commits.WhenDurable();
        Assert.False(settled.IsCompleted);
        disk.Release();
        await settled.WaitAsync(_timeout);
        Assert.True(write.IsCompletedSuccessfully);
        Assert.Equal([1], disk.BatchSizes);
    }

    [Fact]
    public async Task Failed_write_fails_all_pending_and_later_writes()
    {
        using var disk = new Disk();
        disk.Block();
        var writing = disk.Submit("writing");
        await disk.Arrived;
        var waiting = disk.Submit("waiting");
        var settled = disk.Commits.WhenDurable();
        disk.Fail(new IOException("no space left"));
        foreach (var task in new[] { writing, waiting, settled })
            Assert.Contains(
                "no space left",
                (await Assert.ThrowsAsync<EngineFailedException>(() => task.WaitAsync(_timeout))).Message
            );
        await Assert.ThrowsAsync<EngineFailedException>(() => disk.Submit("later"));
        await Assert.ThrowsAsync<EngineFailedException>(() => disk.Commits.WhenDurable());
        Assert.IsType<IOException>((await disk.Failure.WaitAsync(_timeout)).InnerException);
        Assert.Empty(disk.BatchSizes);
    }

    [Fact]
    public async Task Write_that_does_not_return_is_reported_as_unknown_and_fails_the_journal()
    {
        using var disk = new Disk(TimeSpan.FromMilliseconds(100));
        disk.Block();
        var stuck = disk.Submit("stuck");
        var error = await Assert.ThrowsAsync<EngineFailedException>(() => stuck.WaitAsync(_timeout));
        Assert.Contains("unknown", error.Message);
        Assert.Same(error, await disk.Failure.WaitAsync(_timeout));
        await Assert.ThrowsAsync<EngineFailedException>(() => disk.Submit("later"));
        Assert.False(disk.Commits.Close(TimeSpan.FromMilliseconds(50)));
        // The write succeeds in the end, but its caller has already been told that it failed.
        disk.Release();
        Assert.True(disk.Commits.Close(_timeout));
        Assert.True(stuck.IsFaulted);
    }

    [Fact]
    public async Task Close_completes_submitted_writes_and_refuses_new_ones()
    {
        using var disk = new Disk();
        disk.Block();
        var first = disk.Submit("first");
        await disk.Arrived;
        var second = disk.Submit("second");
        var closed = Task.Run(() => disk.Commits.Close(_timeout));
        disk.Release();
        Assert.True(await closed.WaitAsync(_timeout));
        await Task.WhenAll(first, second).WaitAsync(_timeout);
        await Assert.ThrowsAsync<ObjectDisposedException>(() => disk.Submit("later"));
    }

    [Fact]
    public async Task Writers_on_many_threads_are_all_answered()
    {
        using var disk = new Disk();
        await Task.WhenAll(
                Enumerable
                    .Range(0, 8)
                    .Select(t =>
                        Task.Run(async () =>
                        {
                            for (var i = 0; i < 500; i++)
                                await disk.Submit($"{t} {i}");
                        })
                    )
            )
            .WaitAsync(_timeout);
        Assert.Equal(4_000, disk.BatchSizes.Sum());
        Assert.Equal(4_000, disk.Commits.Counters.Requests);
    }

    /// <summary>A disk whose writes a test can block, release and let fail.</summary>
    private sealed class Disk : IDisposable
    {
        private readonly ManualResetEventSlim _open = new(true);
        private readonly TaskCompletionSource _arrived = new(TaskCreationOptions.RunContinuationsAsynchronously);
        private readonly TaskCompletionSource<EngineFailedException> _failure = new(
            TaskCreationOptions.RunContinuationsAsynchronously
        );
        private volatile Exception? _error;

        public Disk(TimeSpan? writeTimeout = null) =>
            Commits = new GroupCommit(
                "test",
                Write,
                failure => _failure.SetResult(failure),
                writeTimeout ?? _timeout,
                TimeProvider.System
            );

        public GroupCommit Commits { get; }

        public List<int> BatchSizes { get; } = [];

        public Task Arrived => _arrived.Task.WaitAsync(_timeout);

        public Task<EngineFailedException> Failure => _failure.Task;

        public Task Submit(string key) =>
            Commits.Submit(key, static (batch, k) => batch.Put(TestStore.Bytes(k), TestStore.Bytes(k)), 1, 1);

        public void Block() => _open.Reset();

        public void Release() => _open.Set();

        public void Fail(Exception error)
        {
            _error = error;
            _open.Set();
        }

        public void Dispose()
        {
            Release();
            Commits.Close(_timeout);
            Commits.Dispose();
        }

        private void Write(WriteBatch batch)
        {
            _arrived.TrySetResult();
            _open.Wait();
            if (_error is { } error)
                throw error;
            lock (BatchSizes)
                BatchSizes.Add(batch.Count());
        }
    }
}
