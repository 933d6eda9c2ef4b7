using System.Collections.Concurrent;
using TiKvActors.Actors.Diagnostics;

namespace TiKvActors.Actors.Tests.Nodes;

public sealed class LogQueueTests
{
    [Fact]
    public async Task Full_queue_drops_messages_and_reports_the_gap_once_the_log_works()
    {
        using var stop = new CancellationTokenSource();
        var queue = new LogQueue();
        var lines = new ConcurrentQueue<string>();
        var droppedBefore = LogQueue.Dropped.Value;
        queue.Add(0, () => throw new IOException("the log's disk is full"));
        foreach (var text in new[] { "a", "b", "c", "d", "e" })
            Add(text);

        queue.Start(stop.Token);
        await Eventually.TrueAsync(() => lines.Count == 3, "the gap is reported");
        Add("f");
        await Eventually.TrueAsync(() => lines.Count == 4, "the log continues");
        await stop.CancelAsync();

        Assert.Equal(["a", "b", "3 dropped", "f"], lines);
        Assert.Equal(4, LogQueue.Dropped.Value - droppedBefore);

        void Add(string text) => queue.Add(4 << 20, () => lines.Enqueue(text), n => lines.Enqueue($"{n} dropped"));
    }
}
