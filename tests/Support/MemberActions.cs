using TiKvActors.Protocol;

namespace TiKvActors.Support;

/// <summary>Requests to change the meta group members.</summary>
internal static class MemberActions
{
    public static MetaMembersRequest Add(ulong id, string address) =>
        new()
        {
            Add = new MetaMembersRequest.Types.Add { Id = id, Address = address },
        };

    public static MetaMembersRequest Join(string address, ulong lostId = 0) =>
        new()
        {
            Join = new()
            {
                Address = address,
                LostId = lostId,
                MaxMembers = 3,
            },
        };

    public static MetaMembersRequest Remove(ulong id) =>
        new() { Remove = new MetaMembersRequest.Types.Remove { Id = id } };

    public static MetaMembersRequest Replace(ulong oldId, ulong newId, string address) =>
        new()
        {
            Replace = new MetaMembersRequest.Types.Replace
            {
                OldId = oldId,
                NewId = newId,
                Address = address,
            },
        };
}
