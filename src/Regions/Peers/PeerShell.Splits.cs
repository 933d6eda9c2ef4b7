using System.Globalization;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Splits;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Measures the size and the load of the region, reports them to PD, and splits the region if one of them is too high.
/// </summary>
internal sealed partial class PeerShell
{
    private readonly RegionLoad _load;
    private readonly SizeWatch _size;
    private readonly LoadSplitter _loadSplitter;
    private Random? _random;

    /// <summary>What the region's present applier has written so far.</summary>
    private WrittenTotals _applierTotals;

    private LoadTotals _reportedLoad;
    private TimeSpan _loadReportedAt;

    private void CountRequests(IReadOnlyList<RegionRequest> requests)
    {
        var reads = 0;
        foreach (var request in requests)
        {
            if (request is not ReadRequest)
                continue;
            reads++;
            // Only a leader ends the sampling of a second.
            if (_loadSplitter.IsSampling && _peer.IsLeader)
                Sample(request);
        }

        _load.AddRequests(requests.Count - reads, reads);
    }

    private void Sample(RegionRequest request)
    {
        _random ??= new Random((int)_start.Self.Id);
        if (request.PickKey(_random) is { IsEmpty: false } key)
            _loadSplitter.Sample(key, _random);
    }

    private void CountWritten(WrittenTotals totals)
    {
        _load.AddWritten(totals.Bytes - _applierTotals.Bytes, totals.Rows - _applierTotals.Rows);
        var stored = new RangeSize(
            totals.Stored.Bytes - _applierTotals.Stored.Bytes,
            totals.Stored.Rows - _applierTotals.Stored.Rows
        );
        _size.Written(stored);
        _host.Counters.Changes.Add(
            _start.RegionId,
            new RowChanges(stored, totals.DeletedRows - _applierTotals.DeletedRows)
        );
        _applierTotals = totals;
    }

    private void MeasureIfDue()
    {
        // A split that PD has not answered yet may make the region small enough.
        if (!_peer.IsLeader || _start.RegionId == MetaRegion.Id || _splitsAtPd.Count > 0)
            return;
        var next = _size.Next(_host.Now);
        if (next != Measurement.None)
            _host.Measure(_peer.Region, isSearch: next == Measurement.Search);
    }

    private void OnMeasured(RegionMeasured result)
    {
        // The region's range may have changed meanwhile, so it is measured again.
        if (result.Version != _peer.Region.RegionEpoch.Version)
            return;
        var wasKnown = _size.IsKnown;
        _size.Measured(result, _host.Now);
        if (!_peer.IsLeader)
            return;
        if (!wasKnown)
            ReportSize();
        MeasureIfDue();
        if (result.SplitKeys.Count == 0)
            return;
        Split(
            result.SplitKeys,
            SplitReason.Size,
            string.Create(
                CultureInfo.InvariantCulture,
                $"it has {result.Size.Bytes / 1048576.0:0.#} MiB in {result.Size.Rows} rows"
            )
        );
    }

    private void OnCounted(PeerMessage.Counted counted)
    {
        // A peer that is awake reports the size with its next heartbeat.
        if (
            _peer.IsLeader
            && counted.Version == _peer.Region.RegionEpoch.Version
            && _size.LowerTo(counted.Size)
            && _isAsleep
        )
            ReportHibernation();
    }

    /// <summary>Tells PD the size. The heartbeats of a new leader don't contain it until it is measured.</summary>
    private void ReportSize()
    {
        if (_isAsleep)
            ReportHibernation();
        else
            SendHeartbeat(_host.Now);
    }

    private void SplitByLoad(TimeSpan now)
    {
        if (_start.RegionId == MetaRegion.Id || _loadSplitter.Tick(_load.Totals, now) is not { } key)
            return;
        var load = _loadSplitter.LastSecond;
        Split(
            [key],
            SplitReason.Load,
            string.Create(
                CultureInfo.InvariantCulture,
                $"in the last second it got {load.ReadRequests} reads, "
                    + $"sent {load.ReadBytes / 1048576.0:0.#} MiB and scanned for {load.ScanTime.TotalMilliseconds:0} ms"
            )
        );
    }

    private void Split(IReadOnlyList<ByteString> keys, SplitReason reason, string why)
    {
        _host.Events.SplitRequested(_start.RegionId, _start.Self.Id, keys.Count + 1, why);
        _peer.Submit(new AutoSplitRequest(CurrentContext(), keys, reason, _host.Events), _host.Now);
    }

    /// <summary>Returns the region's size, and its load since the last heartbeat that contained it.</summary>
    private RegionStatistics TakeStatistics(TimeSpan now)
    {
        var totals = _load.Totals;
        var load = totals - _reportedLoad;
        var statistics = SizeStatistics();
        statistics.WrittenBytes = (ulong)load.WrittenBytes;
        statistics.WrittenKeys = (ulong)load.WrittenRows;
        statistics.ReadBytes = (ulong)load.ReadBytes;
        statistics.ReadKeys = (ulong)load.ReadRows;
        statistics.WriteRequests = (ulong)load.WriteRequests;
        statistics.ReadRequests = (ulong)load.ReadRequests;
        statistics.Millis = (ulong)(now - _loadReportedAt).TotalMilliseconds;
        _reportedLoad = totals;
        _loadReportedAt = now;
        return statistics;
    }

    private RegionStatistics SizeStatistics() =>
        new() { ApproximateSize = (ulong)_size.Size.Bytes, ApproximateKeys = (ulong)_size.Size.Rows };
}
