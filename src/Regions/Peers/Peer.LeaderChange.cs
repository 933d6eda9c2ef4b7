namespace TiKvActors.Regions.Peers;

/// <summary>
/// Holds requests while the region changes its leader. A transfer or an election usually ends within milliseconds. Then this peer serves the requests, or
/// names the new leader. Clients that were refused at once would pause, and guess which peer to ask next.
/// </summary>
internal sealed partial class Peer
{
    /// <summary>The number of ticks without a leader after which this peer refuses requests.</summary>
    private const int MaxHoldTicks = 2;

    /// <summary>Requests that have had no effect yet. Invariant: at most <see cref="PeerConfig.MaxPendingRequests"/>.</summary>
    private List<RegionRequest>? _held;

    /// <summary>The size of the blind writes in <see cref="_held"/>. Invariant: at most <see cref="PeerConfig.MaxPendingBytes"/>.</summary>
    private long _heldBytes;

    /// <summary>How long the current change of the leader has lasted, up to <see cref="MaxHoldTicks"/>; 0 if there is none.</summary>
    private int _ticksBetweenLeaders;

    private bool IsBetweenLeaders => _raft.LeaderId == 0 || _raft.IsTransferring;

    private bool ExpectsLeader => IsBetweenLeaders && _ticksBetweenLeaders < MaxHoldTicks;

    private bool MustReleaseHeld => _held is not null && !ExpectsLeader;

    /// <summary>Holds a read or a write that would be refused for lack of a leader. During a transfer, the old leader still serves reads.</summary>
    /// <param name="refusal">The result of <see cref="Check"/>.</param>
    private bool TryHold(RegionRequest request, Protocol.Errorpb.Error? refusal)
    {
        if (!ExpectsLeader || request is not (ReadRequest or WriteRequest or LatchedRequest))
            return false;
        var lacksLeader = refusal is null ? request is not ReadRequest : refusal.NotLeader is not null;
        if (!lacksLeader || _held?.Count >= _config.MaxPendingRequests || _heldBytes + BytesOf(request) > _config.MaxPendingBytes)
            return false;
        (_held ??= []).Add(request);
        _heldBytes += BytesOf(request);
        return true;
    }

    /// <summary>Submits the held requests again if the change of the leader has ended, or has taken too long.</summary>
    private void ReleaseHeld(TimeSpan now)
    {
        if (!IsBetweenLeaders)
            _ticksBetweenLeaders = 0;
        if (!MustReleaseHeld)
            return;
        foreach (var request in TakeHeld())
            Submit(request, now);
    }

    private List<RegionRequest> TakeHeld()
    {
        var held = _held ?? [];
        (_held, _heldBytes) = (null, 0);
        return held;
    }
}
