using Google.Protobuf;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Regions.Peers;

namespace TiKvActors.Regions.Tests.Peers;

public sealed class LogEntryLocatorTests
{
    private static Entry[] Entries(ulong first, ulong last) =>
        [
            .. Enumerable
                .Range((int)first, (int)(last - first + 1))
                .Select(i => new Entry
                {
                    Index = (ulong)i,
                    Term = 1,
                    Data = ByteString.CopyFrom(new byte[68]),
                }),
        ];

    [Fact]
    public void Event_before_the_one_with_the_first_kept_entry_is_the_last_to_delete()
    {
        var segments = new LogEntryLocator();
        segments.Append(Entries(6, 10), 3);
        segments.Append(Entries(11, 20), 5);
        Assert.Equal(2, segments.DeletableTo(7, 9));
        Assert.Equal(4, segments.DeletableTo(10, 9));
        Assert.Equal(4, segments.DeletableTo(15, 9));
        Assert.Equal(9, segments.DeletableTo(20, 9));
    }

    [Fact]
    public void Overlapping_event_overwrites_the_end_of_the_log()
    {
        var segments = new LogEntryLocator();
        segments.Append(Entries(6, 10), 1);
        segments.Append(Entries(8, 9), 2);
        Assert.Equal((1, 2), segments.Locate(7, 20));
        Assert.Equal((2, 2), segments.Locate(8, 9));
        Assert.Null(segments.Locate(10, 10));
        Assert.Equal(400, segments.TotalBytes);
    }

    [Fact]
    public void Truncation_drops_whole_events_and_shortens_one()
    {
        var segments = new LogEntryLocator();
        segments.Append(Entries(6, 10), 1);
        segments.Append(Entries(11, 20), 2);
        segments.TruncateTo(12);
        Assert.Equal(1, segments.Count);
        Assert.Equal(800, segments.TotalBytes);
        Assert.Null(segments.Locate(12, 12));
        Assert.Equal((2, 2), segments.Locate(13, 14));
    }

    [Fact]
    public void Event_after_a_gap_violates_an_invariant()
    {
        var segments = new LogEntryLocator();
        segments.Append(Entries(6, 10), 1);
        Assert.Throws<TiKvActors.Raft.InvariantViolationException>(() => segments.Append(Entries(12, 13), 2));
    }

    [Fact]
    public void IndexKeeping_cuts_the_log_between_two_events()
    {
        var segments = new LogEntryLocator();
        segments.Append(Entries(1, 10), 1);
        segments.Append(Entries(11, 20), 2);
        segments.Append(Entries(21, 30), 3);
        Assert.Equal(10ul, segments.IndexKeeping(2000));
        Assert.Equal(0ul, segments.IndexKeeping(5000));
    }
}
