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

    private int _ticksBetweenLeaders;

    private bool IsBetweenLeaders => _raft.LeaderId == 0 || _raft.IsTransferring;

    private bool ExpectsLeader => IsBetweenLeaders && _ticksBetweenLeaders < MaxHoldTicks;

    private bool MustReleaseHeld => _held is not null && !ExpectsLeader;

    /// <summary>Holds a read or write of keys that only the change of the leader keeps from being served. A leader still reads during its transfer.</summary>
    /// <param name="refusal">The result of <see cref="Check"/>.</param>
    private bool TryHold(RegionRequest request, Protocol.Errorpb.Error? refusal)
    {
        if (!ExpectsLeader || request is not (ReadRequest or WriteRequest or LatchedRequest) || _held?.Count >= _config.MaxPendingRequests)
            return false;
        if (refusal is null ? request is ReadRequest : refusal.NotLeader is null)
            return false;
        (_held ??= []).Add(request);
        return true;
    }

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
        _held = null;
        return held;
    }
}
