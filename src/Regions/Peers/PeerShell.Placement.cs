using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Carries out splits and exchanges messages with PD: heartbeats, ids for splits, reports of finished splits.
/// </summary>
internal sealed partial class PeerShell
{
    private readonly Queue<SplitRequest> _splitsAtPd = new();
    private TimeSpan _splitAskedAt;
    private IReadOnlyList<MetaPeer> _reportedPending = [];

    /// <summary>Null unless the peer leads.</summary>
    private Leadership? _leadership;

    private RequestHeader PdHeader() => new() { ClusterId = _host.ClusterId, SenderId = _host.Config.StoreId };

    private void ReportToPd()
    {
        if (!_peer.IsLeader)
            return;
        _lastReport = _host.Now;
        _reportedPending = _peer.PendingPeers;
        _host.TellPd(
            new RegionHeartbeatRequest
            {
                Header = PdHeader(),
                Region = _peer.Region,
                Leader = _peer.Self,
                Term = _peer.Term,
                PendingPeers = { _reportedPending },
                ApproximateSize = (ulong)_size.Size.Bytes,
                ApproximateKeys = (ulong)_size.Size.Rows,
            }
        );
    }

    /// <summary>
    /// Sends a heartbeat to PD if it is due. All leaders of a store are due at about the same time, so that few
    /// messages carry their heartbeats.
    /// </summary>
    private void SendHeartbeatIfDue(TimeSpan now)
    {
        var interval = _host.Settings.RegionHeartbeatInterval;
        if (now.Ticks / interval.Ticks == _lastReport.Ticks / interval.Ticks && !HasCaughtUp())
            return;
        SendHeartbeat(now);
    }

    private void SendHeartbeat(TimeSpan now)
    {
        _lastReport = now;
        _reportedPending = _peer.PendingPeers;
        var heartbeat = MakeHeartbeat();
        if (_size.IsKnown)
            heartbeat.Statistics = TakeStatistics(now);
        _host.SendHeartbeat(heartbeat);
        _leadership?.LogLag = (long)_peer.LogLag;
    }

    private RegionHeartbeat MakeHeartbeat() =>
        new()
        {
            RegionId = _start.RegionId,
            Epoch = _peer.Region.RegionEpoch,
            LeaderId = _peer.Self.Id,
            Term = _peer.Term,
            PendingPeerIds = { _peer.PendingPeers.Select(p => p.Id) },
            // PD limits moves by the region's size, so it must not take an unknown size for 0. It keeps the last one
            // that it knows.
            Statistics = _size.IsKnown ? SizeStatistics() : null,
        };

    /// <summary>
    /// Returns whether a peer that was last reported as pending has caught up. PD may be waiting for that.
    /// </summary>
    private bool HasCaughtUp()
    {
        if (_reportedPending.Count == 0)
            return false;
        var pending = _peer.PendingPeers;
        return _reportedPending.Any(p => pending.All(q => q.Id != p.Id));
    }

    /// <summary>
    /// Carries out a step that PD wants. A step that is refused or lost is not repeated here: PD decides again.
    /// </summary>
    private void RunPdStep(RegionHeartbeatResponse response)
    {
        if (response.Header?.Error is not null || response.Header?.ClusterId != _host.ClusterId)
            return;
        var context = new Context
        {
            RegionId = _start.RegionId,
            RegionEpoch = response.RegionEpoch,
            Peer = response.TargetPeer,
        };
        if (response.TransferLeader?.Peer is { } to)
            _peer.Submit(new PdTransferLeaderRequest(context, to, _host.Events), _host.Now);
        else if (response.ChangePeerV2 is { } changes)
            _peer.Submit(new PdChangePeersRequest(context, changes, _host.Events), _host.Now);
        else if (response.SplitRegion is { } split)
            _peer.Submit(new PdSplitRequest(context, split.Keys, _host.Events), _host.Now);
        else if (response.Merge?.Target is { } target)
            _peer.Submit(new PdMergeRequest(context, target, _host.Events), _host.Now);
    }

    private void ReportHash(PeerMessage.Hashed hashed)
    {
        ReportIfDamage(hashed.Failure);
        _host.TellPd(
            new ReportHashRequest
            {
                Header = PdHeader(),
                VerificationId = hashed.Wanted.Command.VerificationId,
                Index = hashed.Wanted.Index,
                Region = hashed.Wanted.Region,
                Replica = new ReplicaHash(hashed.Hash) { Peer = _peer.Self },
            }
        );
    }

    private void OnRoleChange()
    {
        _wasLeader = _peer.IsLeader;
        if (!_wasLeader)
        {
            EndLeadership();
            return;
        }

        BeginLeadership();
        _host.Counters.Raft.ElectionsWon.Add(1);
        _host.Events.BecameLeader(
            _start.RegionId,
            _start.Self.Id,
            _peer.Term,
            isFirst: _peer.Term <= RegionState.InitialLogTerm + 1
        );
        _reportedLoad = _load.Totals;
        _loadReportedAt = _host.Now;
        _size.Reset();
        MeasureIfDue();
    }

    private void BeginLeadership() =>
        _host.Counters.Leaderships.Begin(_leadership = new Leadership(_peer.Region, _load));

    private void EndLeadership()
    {
        _host.Counters.Leaderships.End(_start.RegionId);
        _leadership = null;
    }

    /// <summary>Shows a leader's present range and size to other threads.</summary>
    private void UpdateLeadership()
    {
        if (_leadership is null)
            return;
        if (_leadership.Version != _peer.Region.RegionEpoch.Version)
            BeginLeadership();
        _leadership.Bytes = _size.Size.Bytes;
    }

    private void OnSplit(SplitTask split)
    {
        StartCreated(split.Derived, split.Created, split.Campaign);
        _host.Events.RegionSplit(
            _start.RegionId,
            _start.Self.Id,
            [.. split.Regions.Select(r => r.Id)],
            isLeader: split.Campaign
        );
        _host.Counters.Raft.Splits.Add(1);
        if (split.Campaign)
            _host.TellPd(new ReportBatchSplitRequest { Header = PdHeader(), Regions = { split.Regions } });
    }

    private void StartCreated(Region derived, IReadOnlyList<Region> created, bool campaign)
    {
        _failPoints.Hit(RegionFailPoints.SplitApplied);
        _host.Ranges.Own([derived, .. created]);
        _failPoints.Hit(RegionFailPoints.SplitOwned);
        _host.RegionsCreated(created, campaign);
        _failPoints.Hit(RegionFailPoints.SplitTold);
    }

    private void AskForSplitIds(SplitRequest split)
    {
        _failPoints.Hit(RegionFailPoints.SplitIdsWanted);
        _splitsAtPd.Enqueue(split);
        if (_splitsAtPd.Count == 1)
            AskPd(split);
    }

    private void AskPd(SplitRequest split)
    {
        _splitAskedAt = _host.Now;
        _host.TellPd(
            new AskBatchSplitRequest
            {
                Header = PdHeader(),
                Region = _peer.Region,
                SplitCount = (uint)split.SplitKeys.Count,
                Reason = split.Reason,
            }
        );
    }

    private bool OnPdMessage(object message)
    {
        switch (message)
        {
            case AskBatchSplitResponse response:
                OnSplitIds(response);
                return true;
            case RegionHeartbeatResponse response:
                RunPdStep(response);
                return true;
            case PeerMessage.ReportToPd:
                ReportToPd();
                return true;
            case TsoResponse response:
                OnTimestamp(response);
                return true;
            case ReportLockWaitsResponse response:
                OnCycles(response);
                return true;
            case ReportBatchSplitResponse or ReportHashResponse:
                return true;
            default:
                return false;
        }
    }

    private void OnSplitIds(AskBatchSplitResponse response)
    {
        // The split was given up before this answer came.
        if (
            !_splitsAtPd.TryPeek(out var split)
            || response.Ids.Count != 0 && response.Ids.Count != split.SplitKeys.Count
        )
            return;
        _failPoints.Hit(RegionFailPoints.SplitIdsGiven);
        _splitsAtPd.Dequeue();
        var refusal = response.Header.Error?.Message;
        if (refusal is not null)
            _host.Events.SplitRefused(_start.RegionId, refusal);
        _peer.ProposeSplit(split, refusal is null ? response.Ids : null, refusal ?? "");
        if (_splitsAtPd.TryPeek(out var next))
            AskPd(next);
    }

    /// <summary>
    /// Gives up a split for which PD has not sent ids in time. Ids that PD may have assigned stay unused, which does no
    /// harm.
    /// </summary>
    private void ExpireSplits(TimeSpan now)
    {
        if (!_splitsAtPd.TryPeek(out var split) || now - _splitAskedAt < _host.SnapshotSettings.ChunkTimeout)
            return;
        _splitsAtPd.Dequeue();
        _peer.ProposeSplit(split, null, "PD does not answer");
        if (_splitsAtPd.TryPeek(out var next))
            AskPd(next);
    }
}
