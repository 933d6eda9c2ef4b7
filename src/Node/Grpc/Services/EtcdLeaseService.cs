using Grpc.Core;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>Serves <c>etcdserverpb.Lease</c>.</summary>
internal sealed class EtcdLeaseService(EtcdForwarder calls) : Lease.LeaseBase
{
    public override async Task<LeaseGrantResponse> LeaseGrant(LeaseGrantRequest request, ServerCallContext context)
    {
        var response = await calls.AskAsync(new EtcdRequest { Grant = request }, context.CancellationToken);
        return new LeaseGrantResponse(response.Grant) { Header = response.Header };
    }

    public override async Task<LeaseRevokeResponse> LeaseRevoke(
        LeaseRevokeRequest request,
        ServerCallContext context
    ) =>
        new()
        {
            Header = (await calls.AskAsync(new EtcdRequest { Revoke = request }, context.CancellationToken)).Header,
        };

    /// <summary>
    /// A client renews all its leases on one stream, and resends unanswered renewals. If they waited for each other, a
    /// slow PD would fall further and further behind.
    /// </summary>
    public override Task LeaseKeepAlive(
        IAsyncStreamReader<LeaseKeepAliveRequest> requestStream,
        IServerStreamWriter<LeaseKeepAliveResponse> responseStream,
        ServerCallContext context
    )
    {
        var cancellation = context.CancellationToken;
        return DuplexStreaming.AnswerAllAsync(requestStream, responseStream, context, RenewAsync);

        async Task<LeaseKeepAliveResponse> RenewAsync(LeaseKeepAliveRequest request)
        {
            var response = await calls.AskAsync(new EtcdRequest { KeepAlive = request }, cancellation);
            return new LeaseKeepAliveResponse(response.KeepAlive) { Header = response.Header };
        }
    }

    public override async Task<LeaseTimeToLiveResponse> LeaseTimeToLive(
        LeaseTimeToLiveRequest request,
        ServerCallContext context
    )
    {
        var response = await calls.AskAsync(new EtcdRequest { TimeToLive = request }, context.CancellationToken);
        return new LeaseTimeToLiveResponse(response.TimeToLive) { Header = response.Header };
    }

    public override async Task<LeaseLeasesResponse> LeaseLeases(LeaseLeasesRequest request, ServerCallContext context)
    {
        var response = await calls.AskAsync(new EtcdRequest { Leases = request }, context.CancellationToken);
        return new LeaseLeasesResponse(response.Leases) { Header = response.Header };
    }
}
