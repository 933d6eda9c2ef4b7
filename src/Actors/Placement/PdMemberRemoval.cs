using TiKvActors.Actors.Meta;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Placement;

/// <summary>Asks the meta group to remove the members whose nodes are being decommissioned. Not thread-safe.</summary>
internal sealed class PdMemberRemoval(MetaClient group)
{
    private static readonly TimeSpan _pause = TimeSpan.FromSeconds(1);

    private Task _request = Task.CompletedTask;
    private TimeSpan _notBefore;

    /// <summary>
    /// Call it as long as the member should be removed. A refusal needs no handling: the member stays, and the state of
    /// its store names the commands that say why.
    /// </summary>
    public void Retire(ulong memberId, TimeSpan now)
    {
        if (!_request.IsCompleted || now < _notBefore)
            return;
        // PD still counts a member that is leaving, and might remove one too many.
        if (group.MemberList.Table.Members.Any(member => member.IsLeaving))
            return;
        _notBefore = now + _pause;
        _request = MembersProxy.AskAsync(group, new MetaMembersRequest { Remove = new() { Id = memberId } });
    }
}
