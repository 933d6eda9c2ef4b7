using TiKvActors.Protocol.Cdcpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Storage.Mvcc;
using ReadState = TiKvActors.Protocol.Kvrpcpb.ReadState;
using Row = TiKvActors.Protocol.Cdcpb.Event.Types.Row;

namespace TiKvActors.Regions.Feeds;

/// <summary>
/// Passes the changes of a region to its subscriptions, as long as this store leads it and its version stays the same.
/// Compare TiKV's components/cdc/src/delegate.rs.
/// </summary>
/// <param name="appliedIndex">
/// An applied index from after the <see cref="ChangeObserver"/> began to watch the region.
/// </param>
internal sealed class RegionFeed(Region region, ulong appliedIndex, ReadProgress progress)
{
    private readonly RangeIndex<Subscription> _raw = new();
    private readonly RangeIndex<Subscription> _transactional = new();
    private readonly List<Subscription> _found = [];
    private readonly Dictionary<EventRowOptions, Row> _rows = [];

    /// <summary>A safe timestamp whose entries have not arrived yet.</summary>
    private ReadState? _awaited;
    private ulong? _resolvedAtLastCheck;
    private bool _hasEnded;

    /// <summary>How often writes have found subscriptions that have ended and are not removed yet.</summary>
    private int _endedFound;

    public Region Region { get; private set; } = region;

    public ReadProgress Progress => progress;

    /// <summary>The last entry whose writes were forwarded.</summary>
    public ulong AppliedIndex { get; private set; } = appliedIndex;

    /// <summary>No entry after <see cref="AppliedIndex"/> commits anything at or below this timestamp.</summary>
    public ulong ResolvedTs { get; private set; }

    public bool IsEmpty => _raw.All.Count + _transactional.All.Count == 0;

    public IEnumerable<Subscription> Subscriptions => _raw.All.Concat(_transactional.All);

    public bool NeedsResolving(bool onlyPrompt) => _transactional.All.Any(s => !onlyPrompt || s.Options.IsPrompt);

    public void Add(Subscription subscription) => (subscription.IsRaw ? _raw : _transactional).Add(subscription);

    public void NoteEnd() => _hasEnded = true;

    public void RemoveEnded()
    {
        if (!_hasEnded)
            return;
        _raw.RemoveAll(s => s.HasEnded);
        _transactional.RemoveAll(s => s.HasEnded);
        _hasEnded = false;
        _endedFound = 0;
    }

    /// <returns>The error that ends the feed; null if it continues.</returns>
    public Error? Publish(AppliedBatch batch, EventRowReader reader)
    {
        if (batch.Writes is null)
            return FeedErrors.Congested(Region.Id);
        if (batch.AppliedIndex <= AppliedIndex)
            return null;
        if (batch.Region.RegionEpoch.Version != Region.RegionEpoch.Version)
            return FeedErrors.EpochNotMatch(batch.Region);
        // The peer has installed a snapshot, or has restarted.
        if (batch.After != AppliedIndex)
            return FeedErrors.NotLeader(Region.Id);
        // An ingestion has no writes. Subscribers find its rows when they catch up.
        if (batch.Region.RangeDeletions.Any(e => e.IngestedTs != 0 && !Region.RangeDeletions.Contains(e)))
            return FeedErrors.Congested(Region.Id);

        Region = batch.Region;
        AppliedIndex = batch.AppliedIndex;
        foreach (var write in batch.Writes)
        {
            if (write.DeleteRange is { } range)
                PublishRange(range, isRaw: !EventRowReader.IsInWriteFamily(write), batch, reader);
            else if (!EventRowReader.IsInWriteFamily(write))
                PublishRaw(write, batch, reader);
            else if (write.Put is { } put && _transactional.All.Count > 0)
                PublishCommit(put, batch, reader);
            if (_endedFound > _raw.All.Count + _transactional.All.Count)
                RemoveEnded();
        }

        return null;
    }

    /// <summary>Adopts the peer's safe timestamp once the entries that it depends on were forwarded.</summary>
    public void Resolve(bool onlyPrompt)
    {
        var before = ResolvedTs;
        var newest = progress.Reached;
        foreach (var state in (ReadOnlySpan<ReadState>)[_awaited ??= newest, newest])
        {
            if (state.AppliedIndex > AppliedIndex)
                continue;
            _awaited = null;
            // The peer may not know yet that a merge has added keys, for which its timestamp doesn't hold.
            if (state.AppliedIndex >= Region.MergeIndex)
                ResolvedTs = Math.Max(ResolvedTs, state.SafeTs);
        }

        if (onlyPrompt && ResolvedTs == before)
            return;
        foreach (var subscription in _transactional.All)
        {
            if (!onlyPrompt || subscription.Options.IsPrompt)
                subscription.Resolve(ResolvedTs);
        }
    }

    /// <summary>Returns whether the resolved timestamp is needed, and has not advanced since the last call.</summary>
    public bool CheckStall()
    {
        var isStalled = _transactional.All.Count > 0 && ResolvedTs == _resolvedAtLastCheck;
        _resolvedAtLastCheck = ResolvedTs;
        return isStalled;
    }

    /// <returns>Whether the subscription takes the writes of the batch.</returns>
    private bool Offer(Subscription subscription, AppliedBatch batch)
    {
        if (subscription.HasEnded)
            _endedFound++;
        else if (!subscription.User.TryFanOut())
            subscription.Stop(FeedErrors.Congested(Region.Id));
        return subscription.Lacks(batch);
    }

    private void PublishCommit(PutRequest put, AppliedBatch batch, EventRowReader reader)
    {
        var commitTs = MvccKeys.TimestampOf(put.Key.Span);
        var key = MvccKeys.RegionKeyOf(put.Key.Span);
        _transactional.Find(key, _found);
        // A record with a fence is an old commit, which a rollback has rewritten.
        if (
            _found.Count == 0
            || WriteRecord.Decode(put.Key.Span, put.Value.Span) is not { ChangesData: true, GcFence: null } record
        )
            return;
        _rows.Clear();
        foreach (var subscription in _found)
        {
            if (!Offer(subscription, batch) || !subscription.Wants(commitTs))
                continue;
            // Only a faulty client commits that far back. It must not cause a gap in the whole cluster's log backup.
            if (commitTs <= Region.GcSafePoint && commitTs <= subscription.ResolvedTs)
                continue;
            if (commitTs <= Region.GcSafePoint)
                subscription.Stop(FeedErrors.Collected(Region.GcSafePoint));
            else if (_rows.TryGetValue(subscription.RowOptions, out var row))
                subscription.Add(row);
            else
                subscription.Add(
                    _rows[subscription.RowOptions] = reader.Committed(key, commitTs, record, subscription.RowOptions)
                );
        }
    }

    private void PublishRaw(Request write, AppliedBatch batch, EventRowReader reader)
    {
        var key = (write.Put?.Key ?? write.Delete.Key).Span;
        _raw.Find(key, _found);
        _rows.Clear();
        foreach (var subscription in _found)
        {
            if (!Offer(subscription, batch))
                continue;
            if (!_rows.TryGetValue(subscription.RowOptions, out var row))
            {
                _rows[subscription.RowOptions] = row = write.Put is { } put
                    ? reader.RawPut(key, reader.DecodeRaw(key, put.Value.Span), subscription.RowOptions)
                    : reader.RawDelete(key);
            }

            subscription.Add(row);
        }
    }

    private void PublishRange(DeleteRangeRequest range, bool isRaw, AppliedBatch batch, EventRowReader reader)
    {
        foreach (var subscription in (isRaw ? _raw : _transactional).All)
        {
            var start = KeyRanges.MaxStart(range.StartKey, subscription.Start);
            var end = KeyRanges.MinEnd(range.EndKey, subscription.End);
            // Every visit counts as an offer, because the loop costs as much for a subscription outside the range.
            if (
                Offer(subscription, batch)
                && subscription.TakesRanges
                && (isRaw || subscription.Wants(range.CommitTs))
                && (end.IsEmpty || KeyRanges.Compare(start, end) < 0)
            )
                subscription.Add(reader.RangeDeleted(start, end, range.CommitTs));
        }
    }
}
