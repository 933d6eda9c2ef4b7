using System.Globalization;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Splits;
using TiKvActors.Storage;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>Measures the size and the load of a region, and decides to split it if one of them is too high.</summary>
internal sealed class SplitChecker(
    PeerContext context,
    Peer peer,
    Replica replica,
    RegionSizeTracker size,
    RegionLoad load,
    SplitIdRequests splitIds,
    PeerReporter reporter,
    IPeerWorkers workers
)
{
    private readonly LoadSplitter _loadSplitter = new(context.Config.Split);
    private Random? _random;

    /// <summary>What the region's current applier has written so far.</summary>
    private WrittenTotals _applierTotals;

    /// <summary>True if a measurement or a split is due, and has to be retried.</summary>
    public bool NeedsTicks => MaySplit && (size.IsSplitDue || size.IsEstimateDue);

    /// <summary>True if a new estimate becomes due even if nothing else happens.</summary>
    public bool NeedsCheck => MaySplit && size.HasChanged;

    private bool MaySplit => peer.IsLeader && context.RegionId != MetaRegion.Id;

    public void OnNewApplier() => _applierTotals = default;

    /// <summary>Forgets size and load: the peer has become the leader, or the region's range has changed.</summary>
    public void Reset()
    {
        size.Reset();
        _loadSplitter.Reset(context.Now);
    }

    public void OnRequested(EarlySplit request)
    {
        if (request.IsHot)
            _loadSplitter.Request(context.Now);
        if (request is { Bytes: > 0, Rows: > 0 })
            size.SplitAt(new RegionLimits(request.Bytes, request.Rows));
        MeasureIfDue();
    }

    /// <summary>Splits the region into parts of at most half its size, but not below the smallest split size.</summary>
    public void Shrink()
    {
        if (!context.Config.Split.FollowsPd || !size.IsKnown)
            return;
        var smallest = RegionLimits.Smallest;
        size.SplitAt(new(Math.Max(smallest.Bytes, size.Size.Bytes / 2), Math.Max(smallest.Rows, size.Size.Rows / 2)));
        MeasureIfDue();
    }

    public void CountRequests(IReadOnlyList<RegionRequest> requests)
    {
        var reads = 0;
        foreach (var request in requests)
        {
            if (request is ReadRequest)
                reads++;
            // Only a leader completes a one-second load sample.
            if (_loadSplitter.IsSampling && peer.IsLeader)
                Sample(request);
        }

        load.AddRequests(requests.Count - reads, reads);
    }

    private void Sample(RegionRequest request)
    {
        _random ??= new Random((int)context.PeerId);
        // A batch of reads or raw writes only divides between two regions, but a commit would need a second phase.
        if (request is LatchedRequest { Keys.Count: > 0 } latched)
        {
            List<ByteString> keys = [.. latched.Keys, .. latched.ReadKeys];
            keys.Sort(ByteStringComparer.Instance);
            _loadSplitter.Sample(new KeySpan(keys[0], keys[^1]), _random);
        }
        else if (request.PickKey(_random) is { IsEmpty: false } key)
        {
            _loadSplitter.Sample(new KeySpan(key, key), _random);
        }
    }

    public void CountWritten(WrittenTotals totals)
    {
        load.AddWritten(totals.Bytes - _applierTotals.Bytes, totals.Rows - _applierTotals.Rows);
        var stored = totals.Stored - _applierTotals.Stored;
        size.Written(stored);
        context.Counters.Changes.Add(
            context.RegionId,
            new RowWriteCounts(stored, totals.DeletedRows - _applierTotals.DeletedRows)
        );
        _applierTotals = totals;
    }

    public void MeasureIfDue()
    {
        // A split that still waits for PD may make the region small enough.
        if (!MaySplit || splitIds.Waiting.Count > 0)
            return;
        var next = size.Next(context.Now);
        if (next != SizeCheckKind.None)
            workers.Measure(replica.Region, next == SizeCheckKind.Search ? size.Limits : null);
    }

    public void OnMeasured(SplitCheckResult result)
    {
        // The region's range may have changed meanwhile, so it is measured again.
        if (result.Version != replica.Region.RegionEpoch.Version)
            return;
        var wasKnown = size.IsKnown;
        size.Measured(result, context.Now);
        if (!peer.IsLeader)
            return;
        if (!wasKnown)
            reporter.ReportSize();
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

    public void OnCounted(PeerMessage.Counted counted)
    {
        if (!peer.IsLeader || counted.Version != replica.Region.RegionEpoch.Version)
            return;
        size.LowerTo(counted.Size);
    }

    public void SplitByLoad(TimeSpan now)
    {
        if (!MaySplit || _loadSplitter.Tick(load.Totals, now) is not { } key)
            return;
        var second = _loadSplitter.LastSecond;
        Split(
            [key],
            SplitReason.Load,
            string.Create(
                CultureInfo.InvariantCulture,
                $"in the last second it got {second.ReadRequests} reads and {second.WriteRequests} writes, "
                    + $"sent {second.ReadBytes / 1048576.0:0.#} MiB, worked for "
                    + $"{second.PeerTime.TotalMilliseconds:0} ms and scanned for "
                    + $"{second.ScanTime.TotalMilliseconds:0} ms"
            )
        );
    }

    private void Split(IReadOnlyList<ByteString> keys, SplitReason reason, string description)
    {
        context.Events.SplitRequested(context.RegionId, context.PeerId, keys.Count + 1, description);
        peer.Submit(new AutoSplitRequest(replica.CurrentContext(), keys, reason, context.Events), context.Now);
    }
}
