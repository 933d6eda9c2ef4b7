using Grpc.Core;
using Grpc.Net.Client;
using TiKvActors.Node.Grpc;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Host.Tests.Commands;

/// <summary>
/// Makes a client take a cluster for one of TiKV. Like TiKV's PD, it lacks the administration service, and names the
/// leader.
/// </summary>
internal sealed class TikvPd(string leader) : PD.PDBase
{
    public static Task<GrpcServer> StartAsync(string leader) =>
        GrpcServer.StartAsync(
            new GrpcSettings("127.0.0.1", 0),
            [new GrpcService(PD.Descriptor, binder => PD.BindService(binder, new TikvPd(leader)))],
            isServing: _ => Task.FromResult(true),
            endpoints: null,
            report: (what, e) => Assert.Fail($"{what}: {e}"),
            "test.host",
            "test.port"
        );

    public override async Task<GetMembersResponse> GetMembers(GetMembersRequest request, ServerCallContext context)
    {
        using var channel = GrpcChannel.ForAddress($"http://{leader}");
        return await new PD.PDClient(channel).GetMembersAsync(request);
    }
}
