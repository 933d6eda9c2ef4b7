using Akka.Actor;
using Akka.Cluster;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Network;
using TiKvActors.Cluster.Membership;
using TiKvActors.Cluster.Meta;
using TiKvActors.Protocol;
using TiKvActors.Regions.Peers;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Meta;

/// <summary>
/// Executes the choices of a <see cref="PdSiteChooser"/> in one term of the meta group's leader: tells all nodes the
/// site in which PD serves, and transfers leadership to that site (docs/internals/adr/0013-sites.md).
/// </summary>
internal sealed class PdSiteAnnouncer(ActorSystem system, MetaClient group)
{
    /// <summary>A follower that has not answered a new leader within this time counts as failed.</summary>
    private static readonly TimeSpan _firstResponses = TimeSpan.FromMilliseconds(900);

    private readonly PdSiteChooser _chooser = new();
    private TimeSpan? _leadsSince;

    /// <summary>Returns the site of each meta group member, by the roles of its node; empty if unknown.</summary>
    public Dictionary<ulong, string> SitesOfMembers() =>
        group.Members.ToDictionary(
            member => member.Id,
            member =>
                Sites.OfRoles(
                    AkkaCluster.Get(system).State.Members.FirstOrDefault(m => AddressOf(m) == member.Address)?.Roles
                        ?? []
                )
        );

    /// <summary>Called at each check of the members.</summary>
    /// <param name="eligible">The voters that may become leader.</param>
    /// <returns>The leader transfer to PD's site; null if the leader stays.</returns>
    public MetaConfChangeStep? Announce(
        IReadOnlyList<string> preferred,
        PeerStatus status,
        MetaLeaderView view,
        IEnumerable<ulong> eligible,
        TimeSpan now
    )
    {
        var cluster = AkkaCluster.Get(system);
        _leadsSince ??= now;
        if (now - _leadsSince < _firstResponses || cluster.SelfMember.Status != MemberStatus.Up)
            return null;

        var state = cluster.State;
        var answering = status
            .Followers.Where(f => f is { SilentChecks: < 3, MatchIndex: > 0 })
            .Select(f => f.Id)
            .Append(view.Self);
        // Raft notices a failure sooner than Akka, and only the view of the majority counts in it.
        var usable = state
            .Members.Select(m => Sites.OfRoles(m.Roles))
            .Distinct()
            .Where(site =>
                site.Length > 0
                && PdSingleton.NodeOf(site, state) is { } node
                && !Connectivity.Get(system).Slow.Contains(AddressOf(node))
                && (
                    group.MemberAt(AddressOf(node)) is { } id
                        ? answering.Contains(id)
                        : !state.Unreachable.Contains(node)
                )
            );
        var chosen = _chooser.Choose(preferred, [.. usable], PdSite.Get(system).Current, now);
        var news = new PdSiteChosen { Site = chosen, Term = status.Term };
        foreach (var member in state.Members)
            system.ActorSelection(NodePaths.Pd(system, AddressOf(member))).Tell(news);

        var sites = SitesOfMembers();
        return sites.GetValueOrDefault(view.Self) == chosen || !_chooser.IsSettled(chosen, now)
            ? null
            : MetaConfChangePlanner.TransferTo(eligible.Where(id => sites.GetValueOrDefault(id) == chosen), view);
    }

    private static string AddressOf(Member member) => member.Address.HostAndPort();
}
