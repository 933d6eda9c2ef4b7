using Grpc.Core;
using TiKvActors.Protocol.Etcdserverpb;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Serves <c>etcdserverpb.Cluster</c>: client-go's transactional client asks the etcd inside PD for its members. The
/// response lists PD's members.
/// </summary>
internal sealed class EtcdClusterService(PdMembers members) : Protocol.Etcdserverpb.Cluster.ClusterBase
{
    public override async Task<MemberListResponse> MemberList(MemberListRequest request, ServerCallContext context)
    {
        var now = await members.AskAsync(CallDeadline.Of(context)).ConfigureAwait(false);
        return new MemberListResponse
        {
            Header = new ResponseHeader
            {
                ClusterId = now.Header.ClusterId,
                MemberId = now.Leader.MemberId,
                RaftTerm = 1,
            },
            Members =
            {
                now.Members.Select(m => new Member
                {
                    ID = m.MemberId,
                    Name = m.Name,
                    ClientURLs = { m.ClientUrls },
                }),
            },
        };
    }
}
