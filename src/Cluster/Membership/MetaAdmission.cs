using System.Buffers.Binary;
using System.Security.Cryptography;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage;

namespace TiKvActors.Cluster.Membership;

/// <summary>
/// Decides whether this node may take part in the meta group. An initial member may do so once all other members of the
/// first configuration have durably recorded its directory's token; any other member, once the group has recorded it. A
/// member that lost its directory no longer knows its votes and acknowledged entries. It comes with a new token, and is
/// refused. Does no I/O.
/// </summary>
/// <param name="members">
/// The first configuration: the one stored in this directory, or the one to bootstrap. Empty for an added member.
/// </param>
/// <param name="membership">The membership as stored in this directory.</param>
internal sealed class MetaAdmission(IReadOnlyList<MetaMember> members, MetaMembership membership)
{
    private readonly ulong _self = membership.MemberId;
    private readonly HashSet<ulong> _met = [];

    /// <summary>
    /// The membership with all accepted tokens. Must be durable before the hello with a new token is answered.
    /// </summary>
    public MetaMembership Membership { get; private set; } = membership;

    /// <summary>
    /// Whether the group can be bootstrapped: this member and the other initial members have recorded each other's
    /// tokens.
    /// </summary>
    public bool IsComplete =>
        members.Any(m => m.Id == _self) && Others.All(m => _met.Contains(m.Id) && TokenOf(m.Id) is not null);

    /// <summary>
    /// Returns an id that distinguishes the meta group from all others, even from one whose members have the same ids
    /// and addresses. All members compute the same id.
    /// </summary>
    private ulong ComputeGroupId()
    {
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        Span<byte> id = stackalloc byte[sizeof(ulong)];
        foreach (var initialMember in members.Select(m => m.Id).Order())
        {
            var token = initialMember == _self ? Membership.Token : TokenOf(initialMember);
            if (token is null)
                return 0;
            BinaryPrimitives.WriteUInt64BigEndian(id, initialMember);
            hash.AppendData(id);
            hash.AppendData(token.Span);
        }

        return BinaryPrimitives.ReadUInt64BigEndian(hash.GetHashAndReset());
    }

    public static ByteString NewToken() => ByteString.CopyFrom(RandomNumberGenerator.GetBytes(16));

    /// <summary>
    /// Returns whether a notice says that this member's group was replaced. A group that was itself replaced later
    /// can't say that of its successor, because the successor's members have higher ids.
    /// </summary>
    public bool IsSupersededBy(MetaGroupSuperseded notice, ulong clusterId) =>
        clusterId != 0
        && notice.ClusterId == clusterId
        && notice.GroupId != Membership.GroupId
        && _self < notice.InitialMemberId;

    /// <summary>
    /// Returns whether this member and the sender of a notice were each made the only member. The one with the lower id
    /// yields.
    /// </summary>
    public bool GivesWayTo(MetaGroupSuperseded notice) =>
        notice.GroupId == Membership.GroupId
        && _self < notice.InitialMemberId
        && Membership.Superseded.Any(m => m.Id == notice.InitialMemberId);

    private IEnumerable<MetaMember> Others => members.Where(m => m.Id != _self);

    /// <summary>
    /// Returns the hellos for all members that haven't recorded this directory's token. They have to be sent
    /// repeatedly.
    /// </summary>
    /// <param name="address">
    /// This node's address. A member that this one replaces may still be listed at the same address; it gets no hello.
    /// </param>
    /// <param name="more">Further members, which the first configuration doesn't contain.</param>
    public IEnumerable<(MetaMember To, MetaHello Hello)> Hellos(string address, IEnumerable<MetaMember> more) =>
        members
            .Concat(more)
            .DistinctBy(m => m.Id)
            .Where(m => m.Id != _self && m.Address != address && !_met.Contains(m.Id))
            .Select(m =>
                (
                    m,
                    new MetaHello
                    {
                        Header = HeaderTo(m.Id),
                        Token = Membership.Token,
                        Members = { members },
                        Address = address,
                    }
                )
            );

    /// <summary>
    /// Returns whether a hello comes from a member with the same first configuration. Initial members admit each other.
    /// Always false if this member was added later.
    /// </summary>
    public bool IsFromInitialMember(MetaHello hello) =>
        Membership.First.Count > 0
        && hello.Members.Select(m => m.Id).Order().SequenceEqual(members.Select(m => m.Id).Order());

    /// <summary>Returns the response to a member that is not an initial member.</summary>
    /// <param name="admission">The decision according to the group's member table.</param>
    public MetaHelloResponse Respond(MetaHello hello, MemberAdmissionResult admission) =>
        new()
        {
            Header = HeaderTo(hello.Header.FromStoreId),
            Token = hello.Token,
            Refused = admission.Refused ?? "",
            Waits = admission.Waits ?? "",
            Added = admission is { Refused: null, Waits: null },
            GroupId = Membership.GroupId,
        };

    /// <param name="table">The newest known member table; null if none.</param>
    /// <returns>The response. It may be sent only after the current <see cref="Membership"/> is durable.</returns>
    public MetaHelloResponse Receive(MetaHello hello, MetaMemberTable? table = null)
    {
        var response = new MetaHelloResponse { Header = HeaderTo(hello.Header?.FromStoreId ?? 0), Token = hello.Token };
        if ((RefusalReason(hello) ?? CheckNotRemoved(hello.Header!.FromStoreId, table)) is { } reason)
            response.Refused = reason;
        else if (TokenOf(hello.Header!.FromStoreId) is null)
            Record(hello.Header.FromStoreId, hello.Token);
        return response;
    }

    /// <summary>
    /// Handles the response to a hello. If it says that this member was added, <see cref="Membership"/> changes and has
    /// to be made durable.
    /// </summary>
    /// <returns>Why this member is refused, or has to wait; null if it is neither.</returns>
    public string? Receive(MetaHelloResponse response)
    {
        // The response is for another member, or for an earlier owner of this address.
        if (response.Header is not { } header || header.ToStoreId != _self || response.Token != Membership.Token)
            return null;
        if (response.Refused.Length > 0 || response.Waits.Length > 0)
            return $"member {header.FromStoreId} replied: {response.Refused}{response.Waits}";
        if (response.Added)
            Membership = new MetaMembership(Membership) { Added = true, GroupId = response.GroupId };
        else
            _met.Add(header.FromStoreId);
        return null;
    }

    private static string? CheckNotRemoved(ulong memberId, MetaMemberTable? table) =>
        table is not null && MemberTableRules.Find(table, memberId) is { Removed: true }
            ? $"member {memberId} was removed from the group, and its id cannot be used again"
            : null;

    /// <returns>
    /// <see cref="Membership"/> with the first configuration. It must be durable before the group's region state is
    /// written.
    /// </returns>
    public MetaMembership Bootstrap()
    {
        Membership = new MetaMembership(Membership);
        Membership.First.Clear();
        Membership.First.Add(members);
        Membership.GroupId = ComputeGroupId();
        return Membership;
    }

    /// <summary>Returns the group's first configuration, which is the same on all members.</summary>
    public static Region FirstConfiguration(IReadOnlyList<MetaMember> members) =>
        new()
        {
            Id = MetaRegion.Id,
            RegionEpoch = Epoch,
            Peers = { members.OrderBy(m => m.Id).Select(m => new Peer { Id = m.Id, StoreId = m.Id }) },
        };

    /// <summary>The group's first epoch. Its version never changes, because the group never splits.</summary>
    public static RegionEpoch Epoch => new() { ConfVer = 1, Version = 1 };

    /// <returns>
    /// Null if the hello is for this member and has the same protocol version; otherwise the reason to refuse it.
    /// </returns>
    public string? CheckRecipient(MetaHello hello)
    {
        if (hello.Header is not { ProtocolVersion: StoreProtocol.Version } header)
            return $"its protocol version is {hello.Header?.ProtocolVersion ?? 0}, "
                + $"but member {_self} uses version {StoreProtocol.Version}";
        return header.ToStoreId == _self ? null : $"this is member {_self}, not member {header.ToStoreId}";
    }

    private string? RefusalReason(MetaHello hello)
    {
        if (CheckRecipient(hello) is { } stray)
            return stray;
        var header = hello.Header;
        if (Text(hello.Members) != Text(members))
        {
            return $"member {header.FromStoreId} has the member list {Text(hello.Members)}, "
                + $"but member {_self} has {Text(members)}: restart both with the same {JoinSettings.Option}";
        }

        if (Others.All(m => m.Id != header.FromStoreId))
            return $"member {header.FromStoreId} is not in the member list {Text(members)}";
        if (hello.Token.IsEmpty || TokenOf(header.FromStoreId) is { } known && known != hello.Token)
        {
            return $"member {header.FromStoreId} has a different directory than before "
                + $"(token {Text(hello.Token)} instead of {Text(TokenOf(header.FromStoreId))}). "
                + $"If its directory was lost, {MemberTableRules.Remedy(header.FromStoreId)}";
        }

        return null;
    }

    private ByteString? TokenOf(ulong memberId) =>
        Membership.Recorded.FirstOrDefault(t => t.MemberId == memberId)?.Token_;

    private void Record(ulong memberId, ByteString token)
    {
        Membership = Membership.Clone();
        Membership.Recorded.Add(new MetaMembership.Types.Token { MemberId = memberId, Token_ = token });
    }

    private StoreHeader HeaderTo(ulong memberId) => StoreProtocol.Header(0, _self, memberId);

    private static string Text(IEnumerable<MetaMember> members) =>
        $"[{string.Join(", ", members.OrderBy(m => m.Id).Select(m => $"{m.Id}@{m.Address}"))}]";

    private static string Text(ByteString? token) => token is null ? "none" : Convert.ToHexString(token.Span);
}
