using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Tests.Stores;

/// <summary>Tests a store that leads regions 1 to 3, and has reported them. The tests answer for PD.</summary>
public sealed class RegionHeartbeatScheduleTests
{
    private readonly StoreCounters _store = new();
    private readonly Dictionary<ulong, RegionLoad> _loads = [];
    private readonly Queue<RegionHeartbeatsRequest> _sent = [];
    private readonly RegionHeartbeatSchedule _reports;
    private byte _incarnation;
    private TimeSpan _now;

    public RegionHeartbeatScheduleTests()
    {
        _reports = new RegionHeartbeatSchedule(_store.Leaderships, _sent.Enqueue);
        for (var id = 1ul; id <= 3; id++)
            Lead(id);
        Assert.Equal([1, 2, 3], Report());
    }

    [Fact]
    public void Region_is_reported_once_after_each_change()
    {
        var leadership = _store.Leaderships.Find(2)!;
        Action[] changes =
        [
            () => _loads[2].AddRequests(writes: 0, reads: 1),
            () => _loads[2].AddRead(10, 1),
            () => _loads[2].AddWritten(10, 1),
            () => leadership.SetSize(new RangeSize(5, 1)),
            () => leadership.SetHeartbeat(new RegionHeartbeat { RegionId = 2, PendingPeerIds = { 7 } }),
            () => Lead(2),
        ];
        Assert.All(changes, change =>
        {
            change();
            Assert.Equal([2], Report());
            Assert.Empty(Report());
        });
    }

    [Fact]
    public void Unchanged_region_is_reported_if_PD_asks_for_it_and_the_store_leads_it()
    {
        _store.Leaderships.End(3);
        Assert.Equal([1], Report(unsettled: [1, 3]));
    }

    [Fact]
    public void New_PD_gets_all_regions_even_if_the_first_report_is_lost()
    {
        _incarnation++;
        Poll();
        _sent.Clear();
        Assert.Equal([1, 2, 3], Report());
        Assert.Empty(Report());
    }

    [Fact]
    public void Only_the_lost_part_of_a_large_report_is_repeated()
    {
        const ulong last = RegionHeartbeatSchedule.MaxRegions + 1;
        for (var id = 1ul; id <= last; id++)
            Lead(id);
        Poll();
        Confirm(_sent.Dequeue());
        _sent.Clear();
        Assert.Equal([last], Report());
    }

    [Fact]
    public void Late_response_does_not_confirm_a_newer_heartbeat()
    {
        Poll(unsettled: [1]);
        _reports.AddUrgent(1);
        _reports.SendUrgent(_now);
        Confirm(_sent.Dequeue());
        _sent.Clear();
        Assert.Equal([1], Report());
    }

    [Fact]
    public void Region_is_reported_until_PD_has_its_full_heartbeat()
    {
        Lead(4);
        Poll();
        Confirm(_sent.Dequeue(), wanted: [4]);
        Assert.Equal([4], Report());
        Assert.Empty(Report());
    }

    [Fact]
    public void Load_after_an_idle_time_covers_only_the_last_interval()
    {
        Report();
        Report();
        _loads[1].AddRequests(writes: 5, reads: 0);
        Poll();
        var statistics = Assert.Single(_sent.Dequeue().Heartbeats).Statistics;
        Assert.Equal((5ul, 10_000ul), (statistics.WriteRequests, statistics.Millis));
    }

    [Fact]
    public void Load_is_kept_while_PD_does_not_respond()
    {
        _loads[1].AddRequests(writes: 5, reads: 0);
        _now += TimeSpan.FromSeconds(10);
        _reports.Poll();
        _sent.Clear();
        Poll();
        var statistics = Assert.Single(_sent.Dequeue().Heartbeats).Statistics;
        Assert.Equal((5ul, 20_000ul), (statistics.WriteRequests, statistics.Millis));
    }

    private void Lead(ulong id)
    {
        _loads[id] = new RegionLoad(_store);
        var region = new Region { Id = id, RegionEpoch = new RegionEpoch() };
        var leadership = _store.Leaderships.Begin(region, _loads[id], _now);
        leadership.SetHeartbeat(new RegionHeartbeat { RegionId = id });
        leadership.SetSize(new RangeSize(100, 1));
    }

    /// <summary>Lets an interval pass, and answers the store's poll.</summary>
    private void Poll(params ulong[] unsettled)
    {
        _now += TimeSpan.FromSeconds(10);
        _reports.Poll();
        Assert.Empty(_sent.Dequeue().Heartbeats);
        _reports.Answered(new() { Incarnation = ByteString.CopyFrom(_incarnation), Unsettled = { unsettled } }, _now);
    }

    private void Confirm(RegionHeartbeatsRequest request, params ulong[] wanted) =>
        _reports.Answered(new() { Number = request.Number, Wanted = { wanted } }, _now);

    /// <summary>Returns the regions in the next report, and confirms them.</summary>
    private List<ulong> Report(params ulong[] unsettled)
    {
        Poll(unsettled);
        var reported = new List<ulong>();
        while (_sent.TryDequeue(out var request))
        {
            reported.AddRange(request.Heartbeats.Select(h => h.RegionId));
            Confirm(request);
        }

        return reported;
    }
}
