using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Protocol.Routing;

/// <summary>A region as the client knows it. Its boundaries are request keys. Thread-safe.</summary>
internal sealed class CachedRegion(Region region, ByteString start, ByteString end, Peer target)
{
    private volatile Peer _target = target;

    /// <summary>The peers that have failed in this round. Every voter is tried before any is retried.</summary>
    private volatile ulong[] _tried = [];

    private int _failures;

    public Region Region => region;

    public ByteString Start => start;

    /// <summary>The exclusive end of the region; empty for the end of all keys.</summary>
    public ByteString End => end;

    /// <summary>The peer to which requests are sent: the leader, as far as the client knows.</summary>
    public Peer Target => _target;

    /// <param name="leader">
    /// The leader. If it is null or not a peer of the region, requests go to the first voter.
    /// </param>
    /// <returns>Null for a region without voters.</returns>
    /// <exception cref="FormatException">The boundaries of the region are not keys of this kind.</exception>
    public static CachedRegion? Create(KeySpace keys, Region region, Peer? leader)
    {
        var target = region.Peers.FirstOrDefault(p => leader is not null && p.Id == leader.Id)
            ?? region.Peers.FirstOrDefault(IsVoter);
        return target is null
            ? null
            : new CachedRegion(region, keys.FromRegionKey(region.StartKey), keys.FromRegionKey(region.EndKey), target);
    }

    public bool Contains(ByteString requestKey) => RegionKeys.Contains(Start.Span, End.Span, requestKey.Span);

    /// <summary>
    /// Returns whether the region contains the keys just below <paramref name="end"/>. An empty end is the end of all
    /// keys.
    /// </summary>
    public bool ContainsBelow(ByteString end) =>
        (end.IsEmpty || Start.Span.SequenceCompareTo(end.Span) < 0) && RegionKeys.CompareEnds(end.Span, End.Span) <= 0;

    /// <returns>False if the client does not know the new leader as a peer of this region.</returns>
    public bool TrySetLeader(Peer leader)
    {
        _tried = [];
        if (Region.Peers.FirstOrDefault(p => p.Id == leader.Id) is not { } peer)
            return false;
        _target = peer;
        return true;
    }

    /// <summary>
    /// Sends further requests to the next voter, because the asked peer could not respond. Does nothing if requests
    /// already go to another peer.
    /// </summary>
    /// <param name="siteOf">
    /// If given, the peer has not answered at all. Its whole site may have failed, so voters in other sites are asked
    /// first.
    /// </param>
    public void SwitchToNextVoter(Peer asked, Func<ulong, string>? siteOf = null)
    {
        if (_target.Id != asked.Id)
            return;
        var inTurn = VotersAfter(asked);
        ulong[] tried = [.. _tried, asked.Id];
        _tried = tried = inTurn.TrueForAll(p => tried.Contains(p.Id)) ? [asked.Id] : tried;
        _target = inTurn.MinBy(p =>
            (tried.Contains(p.Id), siteOf is not null && siteOf(p.StoreId) == siteOf(asked.StoreId))
        )!;
    }

    /// <summary>Sends further requests to the next voter whose store is not suspect, if any.</summary>
    /// <returns>That voter, or else <paramref name="suspect"/>.</returns>
    public Peer SwitchAwayFrom(Peer suspect, Func<ulong, bool> isSuspect)
    {
        var next = VotersAfter(suspect).Find(p => !isSuspect(p.StoreId)) ?? suspect;
        _tried = [];
        _target = next;
        return next;
    }

    /// <returns>
    /// True for the one caller that should ask PD about the region, and then call <see cref="ForgetFailures"/>.
    /// </returns>
    public bool CountFailure() => Interlocked.Increment(ref _failures) == Region.Peers.Count + 1;

    public void ForgetFailures() => Volatile.Write(ref _failures, 0);

    private List<Peer> VotersAfter(Peer peer)
    {
        var voters = Region.Peers.Where(IsVoter).ToList();
        var next = voters.FindIndex(p => p.Id == peer.Id) + 1;
        return [.. voters.Skip(next).Concat(voters.Take(next)).DefaultIfEmpty(peer)];
    }

    private static bool IsVoter(Peer peer) => peer.Role != PeerRole.Learner;
}
