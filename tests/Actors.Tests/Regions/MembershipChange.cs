using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;

namespace TiKvActors.Actors.Tests.Regions;

/// <summary>A request to change one member of a region. It is addressed to the peer whose status is given.</summary>
internal sealed class MembershipChange(PeerStatus from, ChangePeerRequest change)
    : ChangePeersRequest(from.NewContext(), TimeSpan.MaxValue)
{
    private readonly TaskCompletionSource<Error?> _done = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public Task<Error?> Done => _done.Task;

    public override ChangePeerV2Request Changes { get; } = new() { Changes = { change } };

    public override void Succeed(Region region) => _done.TrySetResult(null);

    public override void Fail(Error error) => _done.TrySetResult(error);
}
