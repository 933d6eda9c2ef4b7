using TiKvActors.Placement.Requests;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Identity;

/// <summary>The nodes that can run PD, and the URLs at which clients reach them.</summary>
/// <param name="ownAddress">The host:port of the node on which this PD runs.</param>
/// <param name="ownClientUrl">The URL of this node's PD client port; empty if it has none.</param>
internal sealed class PdMemberUrls(Func<IReadOnlyList<MetaMember>> metaMembers, string ownAddress, string ownClientUrl)
{
    /// <summary>
    /// The URLs that nodes have reported, by peer URL. Includes nodes that are not meta group members: they may become
    /// members.
    /// </summary>
    private readonly SortedDictionary<string, Member> _urls = new(StringComparer.Ordinal);

    public IEnumerable<Member> ReportedUrls => _urls.Values;

    public string OwnAddress => ownAddress;

    /// <summary>The number of nodes that store PD's state.</summary>
    public int Count => metaMembers().Count;

    /// <summary>Returns the id of the meta group's member on a node; null if none.</summary>
    public ulong? IdAt(string address) => metaMembers().FirstOrDefault(m => m.Address == address)?.Id;

    public void Put(Member member) => _urls[member.PeerUrls[0]] = member;

    public void List(GetMembersRequest request, PdCall<GetMembersResponse> call)
    {
        var sender = request.From is { PeerUrls.Count: 1 } from ? from : null;
        var members = metaMembers().DistinctBy(m => m.Address).Select(m => Describe(m.Id, m.Address, sender)).ToList();
        var leader = members.Find(m => m.PeerUrls[0] == Member.PeerUrlOf(ownAddress));
        if (leader is null)
        {
            leader = Describe(members.Select(m => m.MemberId).DefaultIfEmpty().Max() + 1, ownAddress, sender);
            members.Add(leader);
        }

        call.Response.Members.AddRange(members);
        call.Response.Leader = leader;
        if (sender is not null && !sender.Equals(_urls.GetValueOrDefault(sender.PeerUrls[0])))
            call.Events.Add(new MemberUrlsChanged { Member = sender });
    }

    /// <param name="sender">The reporting node's entry, which is not persisted yet.</param>
    private Member Describe(ulong id, string address, Member? sender)
    {
        var peerUrl = Member.PeerUrlOf(address);
        var member = new Member
        {
            Name = $"pd-{id}",
            MemberId = id,
            PeerUrls = { peerUrl },
        };
        if (address == ownAddress)
            member.ClientUrls.AddRange(ownClientUrl.Length > 0 ? [ownClientUrl] : []);
        else if ((sender?.PeerUrls[0] == peerUrl ? sender : _urls.GetValueOrDefault(peerUrl)) is { } known)
            member.ClientUrls.Add(known.ClientUrls);
        return member;
    }
}
