using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Membership;

/// <summary>
/// Tracks which members this node reaches, and which ones the PD nodes reach (docs/internals/adr/0016-partitions.md).
/// It counts rounds of probes instead of time, so that a pause of this node makes no other one look silent. Compare the
/// indirect probes of the SWIM paper (Das et al., 2002), section 3.1.
/// </summary>
/// <param name="lostRounds">
/// A member is lost after this many rounds without a sign of life, and silent after half as many without a response.
/// </param>
internal sealed class ConnectivityTable(SystemAddress self, int lostRounds)
{
    private sealed class Link
    {
        /// <summary>The round of the member's last response; -1 if it has sent none.</summary>
        public long RespondedIn { get; set; } = -1;

        /// <summary>The number of probes since the member's last response, without that of the current round.</summary>
        public int Missed { get; set; }

        /// <summary>The last round in which the member responded to this node or to a PD node.</summary>
        public long AliveIn { get; set; }

        /// <summary>The member's last probe; null unless it is a PD node.</summary>
        public ConnectivityProbe? Report { get; set; }
    }

    private readonly int _silentRounds = lostRounds / 2;
    private Dictionary<SystemAddress, Link> _links = [];
    private ConnectivityProbe _own = new() { From = self };
    private long _round;

    /// <summary>The last probes of this node, and of the PD nodes that aren't silent.</summary>
    public IEnumerable<ConnectivityProbe> Reports =>
        _links
            .Values.Where(link => link.Missed < _silentRounds)
            .Select(link => link.Report)
            .OfType<ConnectivityProbe>()
            .Append(_own);

    /// <summary>The members that are lost, or halfway there.</summary>
    public IEnumerable<SystemAddress> Suspects => _links.Keys.Where(member => RoundsSinceAlive(member) > _silentRounds);

    /// <summary>The members that are silent here, but have just responded to a PD node.</summary>
    public IEnumerable<SystemAddress> FailedLinks => _own.Silent.Where(m => Reports.Any(r => r.Heard.Contains(m)));

    /// <summary>Ends a round, and returns the probe that begins the next one.</summary>
    /// <param name="others">The members that get the probe.</param>
    public ConnectivityProbe NextRound(IEnumerable<SystemAddress> others, bool isSlow, bool isDegraded)
    {
        _own = new ConnectivityProbe
        {
            From = self,
            IsSlow = isSlow,
            IsDegraded = isDegraded,
        };
        foreach (var (member, link) in _links)
        {
            link.Missed = link.RespondedIn == _round ? 0 : link.Missed + 1;
            if (link.Missed == 0)
                _own.Heard.Add(member);
            else if (link.Missed >= _silentRounds)
                _own.Silent.Add(member);
        }

        _links = others.ToDictionary(m => m, m => _links.GetValueOrDefault(m) ?? new Link { AliveIn = _round });
        _round++;
        return _own;
    }

    public void Receive(ConnectivityProbeResponse response)
    {
        if (!_links.TryGetValue(response.From, out var link))
            return;
        link.RespondedIn = _round;
        link.AliveIn = _round;
    }

    /// <summary>Records the probe of a PD node.</summary>
    /// <returns>
    /// The members to which this node is connected through the sender. There are none if the sender doesn't hear this
    /// node. The cluster then downs this node, whose own failure detector must notice the partition too.
    /// </returns>
    public IEnumerable<SystemAddress> Receive(ConnectivityProbe probe)
    {
        if (_links.TryGetValue(probe.From, out var sender))
            sender.Report = probe;
        if (!probe.Heard.Contains(self))
            return [];
        foreach (var member in probe.Heard.Where(_links.ContainsKey))
            _links[member].AliveIn = _round;
        return probe.Heard;
    }

    /// <summary>Returns whether this node or a PD node was slow according to its last probe.</summary>
    public bool WasSlow(SystemAddress member) =>
        (member.Equals(self) ? _own : _links.GetValueOrDefault(member)?.Report) is { IsSlow: true };

    public bool IsLost(SystemAddress member) => RoundsSinceAlive(member) > lostRounds;

    /// <summary>Returns a PD node that reaches a member that is silent here, but alive; otherwise null.</summary>
    public SystemAddress? BridgeTo(SystemAddress member) =>
        _own.Silent.Contains(member) && !Suspects.Contains(member)
            ? Reports.FirstOrDefault(report => !report.Silent.Contains(member))?.From
            : null;

    private long RoundsSinceAlive(SystemAddress member) =>
        _links.TryGetValue(member, out var link) ? _round - link.AliveIn : 0;
}
