using System.Diagnostics;
using TiKvActors.Node.Grpc.Services;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using Member = TiKvActors.Protocol.Pdpb.Member;

namespace TiKvActors.Node.Http.Pd;

/// <summary>The endpoints about the cluster as a whole, and about PD's members.</summary>
internal static class ClusterEndpoints
{
    private static string Version => $"v{TikvVersion.Text}";

    public static void Map(PdEndpoints endpoints)
    {
        endpoints.GetConstant("v1/ping", null);
        endpoints.GetConstant("v1/version", new { Version });
        endpoints.Get("v1/status", _ =>
            Task.FromResult<object?>(new { Version, StartTimestamp = ProcessStart().ToUnixTimeSeconds() })
        );
        endpoints.GetConstant("v1/config/cluster-version", TikvVersion.Text);
        endpoints.Get("v1/cluster", ClusterAsync);
        endpoints.Get("v1/cluster/status", StatusAsync);
        endpoints.Get("v1/members", MembersAsync);
        endpoints.Get("v1/leader", async call => Describe((await call.MembersAsync()).Leader));
        endpoints.Get("v1/health", HealthAsync);
    }

    private static DateTimeOffset ProcessStart()
    {
        using var process = Process.GetCurrentProcess();
        return process.StartTime;
    }

    private static async Task<object?> ClusterAsync(EndpointCall call)
    {
        var cluster = (await call.AskAsync<GetClusterConfigResponse>(new GetClusterConfigRequest())).Cluster;
        return new { cluster.Id, cluster.MaxPeerCount };
    }

    private static async Task<object?> StatusAsync(EndpointCall call) =>
        new { IsInitialized = (await call.AskAsync<IsBootstrappedResponse>(new IsBootstrappedRequest())).Bootstrapped };

    private static async Task<object?> MembersAsync(EndpointCall call)
    {
        var members = await call.MembersAsync();
        return new
        {
            Header = new { members.Header.ClusterId },
            Members = members.Members.Select(Describe),
            Leader = Describe(members.Leader),
            EtcdLeader = Describe(members.Leader),
        };
    }

    private static object Describe(Member member) =>
        new
        {
            member.Name,
            member.MemberId,
            PeerUrls = member.PeerUrls.ToList(),
            ClientUrls = member.ClientUrls.ToList(),
            BinaryVersion = Version,
        };

    /// <summary>
    /// Reports as healthy PD's own node, and the members that answer the meta group's leader. A member that the group
    /// refuses doesn't respond.
    /// </summary>
    private static async Task<object?> HealthAsync(EndpointCall call)
    {
        var members = await call.MembersAsync();
        var list = new MetaMembersRequest { List = new() };
        var group = await ActorBridge.AskAsync<MetaMembersResponse>(call.Actors.Local("members"), list, call.Time);
        var healthy = group
            .Members.Where(m => m.Responds)
            .Select(m => m.Id)
            .Append(members.Leader.MemberId)
            .ToHashSet();
        return members.Members.Select(m => new
        {
            m.Name,
            m.MemberId,
            ClientUrls = m.ClientUrls.ToList(),
            Health = healthy.Contains(m.MemberId),
        });
    }
}
