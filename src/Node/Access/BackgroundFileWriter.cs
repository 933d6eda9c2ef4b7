using System.Collections.Concurrent;
using System.Threading.Channels;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Node.Access;

/// <summary>Writes files sequentially in the background, so that no call waits for a disk. Thread-safe.</summary>
internal sealed class BackgroundFileWriter
{
    private const int MaxWaiting = 10_000;
    private const long MaxWaitingBytes = 64 << 20;

    /// <summary>Only the number of smaller writes is limited, so that large ones can't crowd them out.</summary>
    private const int LargeBytes = 4 << 10;

    private static readonly TimeSpan _closeTimeout = TimeSpan.FromSeconds(2);

    private readonly Channel<Job> _waiting = Channel.CreateBounded<Job>(MaxWaiting);
    private readonly AtomicCounter _waitingBytes = new();
    private readonly ConcurrentDictionary<string, string> _failures = new();
    private readonly Action<string, Exception> _report;
    private readonly Task _writing;

    /// <param name="report">Gets the name of a file that was not written, and the reason.</param>
    public BackgroundFileWriter(Action<string, Exception> report)
    {
        _report = report;
        _writing = WriteAllAsync();
    }

    /// <summary>Describes the files whose last write has failed.</summary>
    public IEnumerable<string> Failures =>
        _failures.Select(failure => $"the node cannot write {failure.Key}: {failure.Value}");

    /// <param name="bytes">The memory that the write holds while it waits.</param>
    /// <returns>A task that completes when the write has ended, even if it has failed.</returns>
    public Task AddAsync(string file, Action write, int bytes = 0)
    {
        var ended = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var fits = bytes < LargeBytes || _waitingBytes.Value < MaxWaitingBytes;
        if (fits && _waiting.Writer.TryWrite(new Job(file, write, bytes, ended)))
        {
            _waitingBytes.Add(bytes);
            return ended.Task;
        }

        LogQueue.Dropped.Add(1);
        Fail(file, new IOException("the disk is too slow, or the node has stopped"));
        return Task.CompletedTask;
    }

    /// <summary>Finishes the writes that are waiting, unless the disk hangs.</summary>
    public Task CloseAsync()
    {
        _waiting.Writer.TryComplete();
        return Task.WhenAny(_writing, Task.Delay(_closeTimeout));
    }

    private async Task WriteAllAsync()
    {
        await foreach (var (file, write, bytes, ended) in _waiting.Reader.ReadAllAsync().ConfigureAwait(false))
        {
            try
            {
                write();
                _failures.TryRemove(file, out _);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                Fail(file, e);
            }

            _waitingBytes.Add(-bytes);
            ended.SetResult();
        }
    }

    private void Fail(string file, Exception cause)
    {
        _failures[file] = cause.Message;
        _report(file, cause);
    }

    private sealed record Job(string File, Action Write, int Bytes, TaskCompletionSource Ended);
}
