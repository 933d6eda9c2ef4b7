using TiKvActors.Protocol.Errorpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Monitoring;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Holds requests during a leader transfer or an election, which usually ends within milliseconds. Then this peer
/// serves them, or names the new leader. Clients that were refused immediately would back off, and guess which peer to
/// ask next.
/// </summary>
internal sealed class HeldRequests(RaftNode raft, PeerConfig config, StoreTopology topology)
{
    /// <summary>
    /// Requests that have had no effect yet. Invariant: at most <see cref="PeerConfig.MaxPendingRequests"/>.
    /// </summary>
    private List<RegionRequest>? _held;

    /// <summary>
    /// The size of the blind writes in <see cref="_held"/>. Invariant: at most
    /// <see cref="PeerConfig.MaxPendingBytes"/>.
    /// </summary>
    private long _heldBytes;

    /// <summary>How long the current leader change has lasted, up to <see cref="MaxHoldTicks"/>; 0 if none.</summary>
    private int _ticksBetweenLeaders;

    public bool IsEmpty => _held is null;

    /// <summary>True if requests wait although the leader change has ended, or has taken too long.</summary>
    public bool MustRelease => _held is not null && !ExpectsLeader;

    /// <summary>The number of ticks without a leader after which this peer refuses requests.</summary>
    private int MaxHoldTicks => 2 + topology.ExtraTicks;

    private bool IsBetweenLeaders => raft.LeaderId == 0 || raft.IsTransferring;

    private bool ExpectsLeader => IsBetweenLeaders && _ticksBetweenLeaders < MaxHoldTicks;

    /// <summary>
    /// Holds a read or a write that would be refused for lack of a leader. During a transfer, the old leader still
    /// serves reads.
    /// </summary>
    /// <param name="refusal">The result of <see cref="RequestValidator.Check"/>.</param>
    public bool TryHold(RegionRequest request, Error? refusal)
    {
        if (!ExpectsLeader || request is not (ReadRequest or WriteRequest or LatchedRequest))
            return false;
        var lacksLeader = refusal is null ? request is not ReadRequest : refusal.NotLeader is not null;
        if (
            !lacksLeader
            || _held?.Count >= config.MaxPendingRequests
            || _heldBytes + RequestValidator.BytesOf(request) > config.MaxPendingBytes
        )
            return false;
        request.Timeline?.Enter(RequestStage.LeaderWait);
        (_held ??= []).Add(request);
        _heldBytes += RequestValidator.BytesOf(request);
        return true;
    }

    public void Tick()
    {
        if (IsBetweenLeaders)
            _ticksBetweenLeaders = Math.Min(_ticksBetweenLeaders + 1, MaxHoldTicks);
    }

    /// <summary>Removes and returns the requests that have to be submitted again; null if none.</summary>
    public List<RegionRequest>? Release()
    {
        if (!IsBetweenLeaders)
            _ticksBetweenLeaders = 0;
        return MustRelease ? TakeAll() : null;
    }

    public List<RegionRequest> TakeAll()
    {
        var held = _held ?? [];
        _held = null;
        _heldBytes = 0;
        return held;
    }
}
