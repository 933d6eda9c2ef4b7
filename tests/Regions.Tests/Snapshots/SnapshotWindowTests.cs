using TiKvActors.Regions.Snapshots;

namespace TiKvActors.Regions.Tests.Snapshots;

public class SnapshotWindowTests
{
    [Theory]
    [InlineData(2)]
    [InlineData(16)]
    [InlineData(50)]
    public void Window_fills_a_long_link_and_keeps_its_queue_short(int mebibytesPerSecond)
    {
        const int Chunks = 1000;
        var roundTrip = TimeSpan.FromMilliseconds(80);
        var perChunk = TimeSpan.FromSeconds(0.25 / mebibytesPerSecond);
        var window = new SnapshotWindow(roundTrip, bytesPerSecond: 128 << 20);
        var arrivals = new Queue<TimeSpan>();
        var now = TimeSpan.Zero;
        var last = TimeSpan.Zero;
        for (var chunk = 0ul; chunk < Chunks; chunk++)
        {
            while (arrivals.Count < window.Size)
            {
                window.NoteRequest(chunk + (ulong)arrivals.Count, now);
                arrivals.Enqueue(last = (last > now + roundTrip ? last : now + roundTrip) + perChunk);
                Assert.InRange((last - now).TotalMilliseconds, 0, 500);
            }

            window.RecordResponse(chunk, now = arrivals.Dequeue());
        }

        Assert.InRange(Chunks * perChunk / now, 0.8, 1);
    }
}
