using Google.Protobuf;
using TiKvActors.Protocol;
using Entry = TiKvActors.Protocol.MetaMemberTable.Types.Member;
using Verdict = TiKvActors.Protocol.MetaMembersResponse.Types.Verdict;

namespace TiKvActors.Cluster.Membership;

/// <param name="Reason">The reason, unless the change was accepted.</param>
/// <param name="Table">The changed table; the same instance if nothing changes.</param>
internal sealed record MemberChangeResult(Verdict Verdict, string Reason, MetaMemberTable Table);

/// <param name="Refused">Why the member is refused; null if it isn't.</param>
/// <param name="Waits">Why the member has to wait; null if it needn't.</param>
/// <param name="Table">
/// The table with the member's token, which is valid once the table is recorded. The same instance if it already
/// contained the token.
/// </param>
internal sealed record MemberAdmissionResult(string? Refused, string? Waits, MetaMemberTable Table);

/// <summary>
/// Decides which members the meta group should have. The table is stored as the record <see cref="Record"/>, and the
/// leader adjusts the group's configuration to it (<see cref="MetaConfChangePlanner"/>). A changed table must replace
/// the revision from which it was decided, so of two concurrent changes one is decided again. Does no I/O; tables are
/// immutable.
/// </summary>
internal static class MemberTableRules
{
    public const string Record = "members";

    private const string NoReturn = "its id cannot be used again: choose another one";

    /// <summary>Returns the table as it is before the first change.</summary>
    public static MetaMemberTable Of(IEnumerable<MetaMember> firstConfiguration) =>
        new()
        {
            Members =
            {
                firstConfiguration
                    .OrderBy(m => m.Id)
                    .Select(m => new Entry
                    {
                        Id = m.Id,
                        Address = m.Address,
                        First = true,
                    }),
            },
        };

    public static Entry? Find(MetaMemberTable table, ulong id) => table.Members.FirstOrDefault(m => m.Id == id);

    /// <summary>Returns the members that are in the configuration or about to be added.</summary>
    public static IReadOnlyList<MetaMember> Present(MetaMemberTable table) =>
        [
            .. table
                .Members.Where(m => (!m.Removed || m.IsLeaving) && IsKnown(m))
                .Select(m => new MetaMember { Id = m.Id, Address = m.Address }),
        ];

    /// <summary>
    /// Returns whether the member may be in the configuration: it is an initial member, or its directory's token is
    /// recorded.
    /// </summary>
    public static bool IsKnown(Entry member) => member.First || !member.Token.IsEmpty;

    /// <summary>Returns the number of members that the group has once all recorded changes are complete.</summary>
    public static int FinalSize(MetaMemberTable table) =>
        table.Members.Count(m => !m.Removed && Find(table, m.Replaces) is not { Removed: false });

    public static MemberChangeResult Change(MetaMembersRequest request, MetaMemberTable table, MetaLeaderView view)
    {
        var result = Decide(request, table, view);
        // Each changed entry is a copy, and records who has decided the change.
        foreach (var changed in result.Table.Members.Where(m => !m.Equals(Find(table, m.Id))))
            changed.IsAutomatic = request.IsAutomatic;
        return result;
    }

    private static MemberChangeResult Decide(MetaMembersRequest request, MetaMemberTable table, MetaLeaderView view) =>
        request switch
        {
            { List: not null } => Unchanged(table),
            { Add: { } add } => Add(add.Id, add.Address, table),
            { Join: { } join } => Join(join, table, view),
            { Remove: { } remove } => Remove(remove.Id, table, view),
            { Retire: { } retire } => Retire(retire.Id, table),
            { Replace: { } replace }
                when Find(table, replace.OldId)?.Address == replace.Address && view.Alive.Contains(replace.OldId) =>
                Refused(
                    $"member {replace.OldId} still runs at {replace.Address}: stop it first, or choose another node",
                    table
                ),
            { Replace: { } replace } => Replace(replace.OldId, replace.NewId, replace.Address, table, view),
            _ => Refused(
                "this member does not support the request: it may run an older version than the sender",
                table
            ),
        };

    private static MemberChangeResult Add(ulong id, string address, MetaMemberTable table)
    {
        if (Find(table, id) is { Removed: false } known && known.Address == address)
            return known.IsRetiring ? With(table, new Entry(known) { IsRetiring = false }) : Unchanged(table);
        return ValidateNewMember(id, address, 0, table) is { } reason
            ? Refused(reason, table)
            : With(table, new Entry { Id = id, Address = address });
    }

    /// <remarks>A retried request changes nothing, even after the node's new member has been admitted.</remarks>
    private static MemberChangeResult Join(
        MetaMembersRequest.Types.Join join,
        MetaMemberTable table,
        MetaLeaderView view
    )
    {
        var present = table.Members.Where(m => !m.Removed).ToList();
        var id = table.Members.Max(m => m.Id) + 1;
        if (present.LastOrDefault(m => m.Address == join.Address) is { } earlier)
            return earlier.Id == join.LostId ? ReplaceLost(earlier, id, table, view) : Unchanged(table);
        if (FinalSize(table) >= join.MaxMembers)
            return Unchanged(table);
        return ValidateNewMember(id, join.Address, 0, table) is { } reason
            ? Refused(reason, table)
            : With(
                table,
                new Entry
                {
                    Id = id,
                    Address = join.Address,
                    IsStandby = true,
                }
            );
    }

    private static MemberChangeResult ReplaceLost(Entry lost, ulong newId, MetaMemberTable table, MetaLeaderView view)
    {
        if (view.IsVoter(lost.Id) || Find(table, lost.Replaces) is not { Removed: false } first)
            return Replace(lost.Id, newId, lost.Address, table, view);
        // The lost member had not taken its predecessor's place yet, so the new one does that instead.
        var without = With(table, new Entry(lost) { Removed = true }).Table;
        var decision = Replace(first.Id, newId, lost.Address, without, view);
        return decision.Verdict == Verdict.Accepted ? decision : decision with { Table = table };
    }

    private static MemberChangeResult Remove(ulong id, MetaMemberTable table, MetaLeaderView view)
    {
        if (Find(table, id) is not { } member)
            return NotFound(id, table);
        if (member.Removed)
            return Unchanged(table);
        if (view.IsVoter(id))
        {
            var left = Staying(table, view).Where(v => v != id).ToList();
            if (left.Count == 0)
                left.AddRange(
                    table.Members.Where(m => m is { IsStandby: true, Removed: false } && m.Id != id).Select(m => m.Id)
                );
            if (left.Count == 0)
                return Refused($"member {id} is the last voter: add another member first", table);
            if (!view.HasQuorum(left))
                return Refused($"without member {id}, {NoQuorumError(left, view)}", table);
        }

        return With(table, new Entry(member) { Removed = true, IsLeaving = true });
    }

    private static MemberChangeResult Retire(ulong id, MetaMemberTable table) =>
        Find(table, id) switch
        {
            null => NotFound(id, table),
            { Removed: false, IsRetiring: false } member => With(table, new Entry(member) { IsRetiring = true }),
            _ => Unchanged(table),
        };

    private static MemberChangeResult Replace(
        ulong oldId,
        ulong newId,
        string address,
        MetaMemberTable table,
        MetaLeaderView view
    )
    {
        if (Find(table, oldId) is not { } old)
            return NotFound(oldId, table);
        if (oldId == newId)
            return Refused(
                $"the member that replaces member {oldId} needs a new id, "
                    + $"because the votes of member {oldId} may be lost",
                table
            );
        if (
            Find(table, newId) is { Removed: false } known
            && known.Address == address
            && (known.Replaces == oldId || old.Removed)
        )
            return Unchanged(table);
        if (old.Removed)
            return Refused($"member {oldId} was already removed: add member {newId} instead", table);
        if (table.Members.FirstOrDefault(m => !m.Removed && m.Replaces == oldId) is { } other)
            return Refused(
                $"member {other.Id} is already taking the place of member {oldId}: remove member {other.Id} first",
                table
            );
        if (ValidateNewMember(newId, address, oldId, table) is { } reason)
            return Refused(reason, table);
        var left = Staying(table, view).Where(v => v != oldId).ToList();
        // The new member becomes a voter only after it has caught up, so count it as alive.
        if (view.IsVoter(oldId) && 2 * (left.Count(view.Alive.Contains) + 1) <= left.Count + 1)
            return Refused($"with member {newId} in place of member {oldId}, {NoQuorumError(left, view)}", table);
        return With(
            table,
            new Entry
            {
                Id = newId,
                Address = address,
                Replaces = oldId,
                IsStandby = old.IsStandby && !view.IsVoter(oldId),
            }
        );
    }

    private static string? ValidateNewMember(ulong id, string address, ulong replaces, MetaMemberTable table)
    {
        if (id == 0)
            return "0 is not a valid member id: ids begin with 1";
        if (NetworkAddress.Split(address) is null)
            return $"\"{address}\" is not the address of a node: it must have the form HOST:PORT";
        if (Find(table, id) is { } known)
        {
            return known.Removed
                ? $"member {id} was removed, and {NoReturn}"
                : $"member {id} already exists, at {known.Address}";
        }

        return
            table.Members.FirstOrDefault(m => !m.Removed && m.Address == address && m.Id != replaces) is { } neighbour
            ? $"{address} is the address of member {neighbour.Id}: a node can have only one member"
            : null;
    }

    /// <summary>Returns the voters that are not to be removed.</summary>
    private static IEnumerable<ulong> Staying(MetaMemberTable table, MetaLeaderView view) =>
        view.Voters.Where(v => Find(table, v) is not { Removed: true });

    private static string NoQuorumError(IReadOnlyList<ulong> left, MetaLeaderView view) =>
        $"no majority would be left: of the voters {string.Join(", ", left)} "
        + $"only [{string.Join(", ", left.Where(view.Alive.Contains))}] respond. Start "
        + "the other voters, or remove or replace one of them first";

    /// <summary>
    /// Records a member's new address. Only the member itself may report it, because only it has the member's
    /// directory.
    /// </summary>
    public static MetaMemberTable Moved(MetaMemberTable table, ulong id, string address) =>
        Find(table, id) is { Removed: false } member && member.Address != address
            ? With(table, new Entry(member) { Address = address }).Table
            : table;

    /// <summary>
    /// Decides about a member that asks for admission and isn't an initial member, or whose first configuration differs
    /// from this member's.
    /// </summary>
    /// <param name="token">The token of the member's directory.</param>
    public static MemberAdmissionResult Admit(ulong id, ByteString token, string address, MetaMemberTable table)
    {
        if (Find(table, id) is not { } member)
        {
            return new MemberAdmissionResult(
                null,
                $"the meta group {Show(table)} has no member {id} yet. Add it: tkv ctl member add {id} {address}",
                table
            );
        }

        if (member.Removed)
            return new MemberAdmissionResult($"member {id} was removed, and {NoReturn}", null, table);
        if (member.First)
        {
            return new MemberAdmissionResult(
                null,
                $"member {id} is one of the group's first members, which only the other first members can admit. "
                    + "If its directory was lost, "
                    + Remedy(id),
                table
            );
        }

        if (token.IsEmpty || (!member.Token.IsEmpty && member.Token != token))
        {
            return new MemberAdmissionResult(
                $"member {id} has a different directory than before (token {Text(token)} instead of "
                    + $"{Text(member.Token)}). If its directory was lost, {Remedy(id)}",
                null,
                table
            );
        }

        if (!member.Token.IsEmpty)
            return new MemberAdmissionResult(null, null, table);
        return member.Address == address
            ? new MemberAdmissionResult(null, null, With(table, new Entry(member) { Token = token }).Table)
            : new MemberAdmissionResult(
                $"member {id} was added at {member.Address}, but this node is at {address}",
                null,
                table
            );
    }

    /// <summary>Returns what an administrator has to do if a member's directory was lost.</summary>
    public static string Remedy(ulong id) =>
        $"its votes are lost, too, so it must not return as member {id}. Restart the node, and it asks for a new id. "
        + "If the cluster has never served, restart all its nodes with empty directories";

    /// <summary>Returns the table in which a removed member has left the configuration.</summary>
    public static MetaMemberTable Left(MetaMemberTable table, Entry member) =>
        With(table, new Entry(member) { IsLeaving = false }).Table;

    /// <summary>Returns the table in which the new member has taken the old one's place.</summary>
    public static MetaMemberTable Replaced(MetaMemberTable table, ulong oldId, ulong newId, bool oldIsVoter)
    {
        var next = table.Clone();
        Find(next, oldId)!.Removed = true;
        Find(next, oldId)!.IsLeaving = oldIsVoter;
        Find(next, oldId)!.IsAutomatic = Find(next, newId)!.IsAutomatic;
        Find(next, newId)!.Replaces = 0;
        return next;
    }

    /// <summary>
    /// Returns the table in which only the survivor is not removed. The survivor needn't be in the table yet.
    /// </summary>
    public static MetaMemberTable WithOnly(MetaMember survivor, MetaMemberTable table)
    {
        var kept = Find(table, survivor.Id) ?? new Entry { Id = survivor.Id, First = true };
        var removed = new MetaMemberTable
        {
            Members =
            {
                table.Members.Select(m => new Entry(m)
                {
                    Removed = true,
                    IsAutomatic = m.IsAutomatic || !m.Removed,
                    IsLeaving = false,
                    Replaces = 0,
                }),
            },
        };
        return With(
            removed,
            new Entry(kept)
            {
                Address = survivor.Address,
                Removed = false,
                IsLeaving = false,
                IsRetiring = false,
                Replaces = 0,
            }
        ).Table;
    }

    public static string Show(MetaMemberTable table) =>
        $"[{string.Join(", ", table.Members.Where(m => !m.Removed).Select(m => $"{m.Id}@{m.Address}"))}]";

    private static MemberChangeResult With(MetaMemberTable table, Entry member)
    {
        var next = new MetaMemberTable
        {
            Members = { table.Members.Where(m => m.Id != member.Id).Append(member).OrderBy(m => m.Id) },
        };
        return new MemberChangeResult(Verdict.Accepted, "", next);
    }

    private static MemberChangeResult Unchanged(MetaMemberTable table) => new(Verdict.Accepted, "", table);

    private static MemberChangeResult NotFound(ulong id, MetaMemberTable table) =>
        new(Verdict.NotFound, $"the group has never had member {id} ({Show(table)})", table);

    private static MemberChangeResult Refused(string reason, MetaMemberTable table) =>
        new(Verdict.Refused, reason, table);

    private static string Text(ByteString token) => token.IsEmpty ? "none" : Convert.ToHexString(token.Span);
}
