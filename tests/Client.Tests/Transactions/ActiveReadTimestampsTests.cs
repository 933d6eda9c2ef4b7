using TiKvActors.Client.Transactions;

namespace TiKvActors.Client.Tests.Transactions;

/// <summary>Tests which timestamp is the oldest one that a client still needs.</summary>
public sealed class ActiveReadTimestampsTests
{
    private readonly ActiveReadTimestamps _open = new(
        idleLimit: TimeSpan.FromMinutes(10),
        maxHold: TimeSpan.FromMinutes(60)
    );

    private static TimeSpan Minute(int number) => TimeSpan.FromMinutes(number);

    [Fact]
    public void Oldest_timestamp_counts_until_every_holder_has_released_it()
    {
        Assert.Null(_open.Oldest(Minute(0)));
        _open.Hold(20, Minute(0));
        _open.Hold(10, Minute(0));
        _open.Hold(10, Minute(0));
        _open.Release(10);
        Assert.Equal(10ul, _open.Oldest(Minute(30)));
        _open.Release(10);
        Assert.Equal(20ul, _open.Oldest(Minute(30)));
        _open.Release(20);
        Assert.Null(_open.Oldest(Minute(30)));
    }

    [Fact]
    public void Snapshot_counts_as_open_for_some_time_after_each_read()
    {
        _open.Read(10, Minute(0));
        _open.Read(20, Minute(5));
        _open.Read(10, Minute(9));
        Assert.Equal(10ul, _open.Oldest(Minute(19)));
        Assert.Null(_open.Oldest(Minute(20)));
        _open.Read(30, Minute(21));
        _open.End(30);
        Assert.Null(_open.Oldest(Minute(21)));
    }

    [Fact]
    public void Transaction_that_never_ends_stops_counting()
    {
        _open.Hold(10, Minute(0));
        Assert.Equal(10ul, _open.Oldest(Minute(60)));
        Assert.Null(_open.Oldest(Minute(61)));
        // The transaction ends after all. Its timestamp no longer counts, so nothing changes.
        _open.Release(10);
        Assert.Null(_open.Oldest(Minute(61)));
    }

    [Fact]
    public void Long_scan_counts_as_open_while_it_is_read()
    {
        _open.Hold(10, Minute(0));
        _open.Read(10, Minute(55));
        Assert.Equal(10ul, _open.Oldest(Minute(65)));
        _open.Release(10);
        _open.End(10);
        Assert.Null(_open.Oldest(Minute(65)));
    }

    [Fact]
    public void Timestamp_that_was_given_up_does_not_hide_newer_ones()
    {
        _open.Hold(10, Minute(0));
        _open.Hold(20, Minute(0));
        _open.GiveUp(10);
        Assert.Equal(20ul, _open.Oldest(Minute(0)));
    }
}
