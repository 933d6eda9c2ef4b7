using System.Diagnostics;
using TiKvActors.Hosting.Grpc.Services;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using Member = TiKvActors.Protocol.Pdpb.Member;

namespace TiKvActors.Hosting.Grpc.Pages.Pd;

/// <summary>The pages about the cluster as a whole, and about PD's members.</summary>
internal static class ClusterPages
{
    private static string Version => $"v{TikvVersion.Text}";

    public static void Map(PdPages pages)
    {
        pages.Get("v1/ping", _ => Task.FromResult<object?>(null));
        pages.Get("v1/version", _ => Task.FromResult<object?>(new { Version }));
        pages.Get("v1/status", _ =>
            Task.FromResult<object?>(new { Version, StartTimestamp = ProcessStart().ToUnixTimeSeconds() })
        );
        pages.Get("v1/config/cluster-version", _ => Task.FromResult<object?>(TikvVersion.Text));
        pages.Get("v1/cluster", ClusterAsync);
        pages.Get("v1/cluster/status", StatusAsync);
        pages.Get("v1/members", MembersAsync);
        pages.Get("v1/leader", async page => Describe((await page.MembersAsync()).Leader));
        pages.Get("v1/health", HealthAsync);
    }

    private static DateTimeOffset ProcessStart()
    {
        using var process = Process.GetCurrentProcess();
        return process.StartTime;
    }

    private static async Task<object?> ClusterAsync(PageRequest page)
    {
        var cluster = (await page.AskAsync<GetClusterConfigResponse>(new GetClusterConfigRequest())).Cluster;
        return new { cluster.Id, cluster.MaxPeerCount };
    }

    private static async Task<object?> StatusAsync(PageRequest page) =>
        new { IsInitialized = (await page.AskAsync<IsBootstrappedResponse>(new IsBootstrappedRequest())).Bootstrapped };

    private static async Task<object?> MembersAsync(PageRequest page)
    {
        var members = await page.MembersAsync();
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
    /// Reports as healthy PD's own node, and the members that answer the leader of the meta group. A member that the
    /// group refuses doesn't answer.
    /// </summary>
    private static async Task<object?> HealthAsync(PageRequest page)
    {
        var members = await page.MembersAsync();
        var list = new MetaMembersRequest { List = new MetaMembersRequest.Types.List() };
        var group = await NodeActors.AskAsync<MetaMembersResponse>(page.Actors.Local("members"), list, page.Time);
        var healthy = group.Members.Where(m => m.Answers).Select(m => m.Id).Append(members.Leader.MemberId).ToHashSet();
        return members.Members.Select(m => new
        {
            m.Name,
            m.MemberId,
            ClientUrls = m.ClientUrls.ToList(),
            Health = healthy.Contains(m.MemberId),
        });
    }
}
