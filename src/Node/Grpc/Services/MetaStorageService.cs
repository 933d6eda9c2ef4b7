using Grpc.Core;
using TiKvActors.Protocol.MetaStoragepb;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Serves <c>meta_storagepb.MetaStorage</c>, the key-value store inside PD. client-go looks there for services that run
/// apart from PD, and for limits of resource groups. This cluster has neither, so the store is empty and never changes.
/// It doesn't show etcd's keys.
/// </summary>
internal sealed class MetaStorageService(PdMembers members) : MetaStorage.MetaStorageBase
{
    public override async Task<GetResponse> Get(GetRequest request, ServerCallContext context) =>
        new()
        {
            Header = new ResponseHeader
            {
                ClusterId = (await members.AskAsync(CallDeadline.Of(context)).ConfigureAwait(false)).Header.ClusterId,
                Revision = 1,
            },
        };

    public override Task Watch(
        WatchRequest request,
        IServerStreamWriter<WatchResponse> responseStream,
        ServerCallContext context
    ) => Task.Delay(Timeout.Infinite, context.CancellationToken);
}
