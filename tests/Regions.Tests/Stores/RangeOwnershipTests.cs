using Google.Protobuf;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Regions.Tests.Stores;

public sealed class RangeOwnershipTests
{
    private readonly RangeOwnership _ranges = new();

    private static Region Range(ulong id, string start, string end) =>
        new()
        {
            Id = id,
            StartKey = ByteString.CopyFromUtf8(start),
            EndKey = ByteString.CopyFromUtf8(end),
        };

    /// <summary>
    /// The installation deletes the rows of the old, wider range. A region that took a part of it earlier would lose
    /// its rows.
    /// </summary>
    [Fact]
    public void Old_range_stays_reserved_until_a_snapshot_with_a_narrower_range_is_installed()
    {
        _ranges.Own(Range(1, "", ""));
        Assert.True(_ranges.TryReserve(Range(1, "m", "")));
        Assert.False(_ranges.TryReserve(Range(2, "", "m")));
        Assert.Equal(1ul, _ranges.FindOverlapping(2, ByteString.CopyFromUtf8("a"), ByteString.CopyFromUtf8("b"))!.Id);
        _ranges.Own(Range(1, "m", ""));
        Assert.True(_ranges.TryReserve(Range(2, "", "m")));
    }

    [Fact]
    public void Cancelled_reservation_frees_its_range()
    {
        Assert.True(_ranges.TryReserve(Range(1, "a", "m")));
        Assert.False(_ranges.TryReserve(Range(2, "l", "z")));
        Assert.True(_ranges.TryReserve(Range(2, "m", "z")));
        _ranges.CancelReservation(1);
        Assert.True(_ranges.TryReserve(Range(3, "a", "c")));
    }

    [Fact]
    public void Split_changes_all_ranges_at_once_and_a_released_range_is_free()
    {
        _ranges.Own(Range(1, "", ""));
        _ranges.Own(Range(1, "m", ""), Range(2, "", "m"));
        Assert.False(_ranges.TryReserve(Range(3, "a", "b")));
        _ranges.Release(2);
        Assert.True(_ranges.TryReserve(Range(3, "a", "b")));
    }

    /// <summary>A peer that has failed may restart from a state that was read before the merge.</summary>
    [Fact]
    public void Merged_region_cannot_take_its_range_back()
    {
        var ranges = new RangeOwnership();
        var source = new Region { Id = 1, EndKey = ByteString.CopyFromUtf8("m") };
        ranges.Own(source, new Region { Id = 2, StartKey = source.EndKey });
        ranges.Merge(1, new Region { Id = 2 });
        ranges.Own(source);
        Assert.Equal(2ul, Assert.Single(ranges.Owned).Id);
    }
}
