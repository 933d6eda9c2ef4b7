using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;

namespace TiKvActors.Placement.Versions;

/// <summary>
/// Keeps the cluster version, and raises it once all nodes of the cluster support a newer one
/// (docs/internals/adr/0015-cluster-version.md). The nodes' reports are not persisted: a report counts only while the
/// actor system that sent it is a reachable member. So a node that is down always blocks the upgrade, because it may
/// return with any release.
/// </summary>
/// <param name="clusterMembers">Returns the current members of the Akka cluster.</param>
internal sealed class ClusterVersionTable(
    ClusterInfo cluster,
    StoreTable stores,
    Func<IReadOnlyList<MetaMember>> metaMembers,
    Func<IReadOnlyList<ClusterMember>> clusterMembers
)
{
    /// <summary>The last report of each node that belongs to the cluster, by address.</summary>
    private readonly Dictionary<string, ReportVersionRequest> _reports = [];

    /// <summary>The newest event; null if none.</summary>
    public ClusterVersionChanged? Last { get; private set; }

    public uint Version => Last?.Version ?? ClusterVersions.First;

    private bool IsHeld => Last?.IsHeld ?? false;

    public void Apply(ClusterVersionChanged? changed) => Last = changed;

    /// <summary>
    /// Continues with the version that the surviving node has recorded, if what is left of PD's state is older.
    /// </summary>
    public void Apply(PdStateReset reset)
    {
        if (reset.ClusterVersion > Version)
            Last = new ClusterVersionChanged { Version = reset.ClusterVersion, IsHeld = IsHeld };
    }

    public void Report(ReportVersionRequest request, PdCall<ClusterVersionResponse> call)
    {
        var members = clusterMembers();
        if (members.Any(member => IsFrom(request, member)))
            _reports[request.Address] = request;
        Decide(IsHeld, members, call);
        if (!request.WithNodes)
            call.Response.Status.Nodes.Clear();
    }

    public void Hold(HoldClusterVersionRequest request, PdCall<ClusterVersionResponse> call) =>
        Decide(request.IsHeld, clusterMembers(), call);

    /// <summary>Returns the last report of each node of the cluster; null if it has sent none to this PD.</summary>
    public IEnumerable<(string Address, ReportVersionRequest? Report)> LastReports() =>
        ListNodes(clusterMembers()).Select(node => (node.Address, _reports.GetValueOrDefault(node.Address)));

    /// <summary>Returns the node's last report; null if it has sent none to this PD.</summary>
    public ReportVersionRequest? ReportOf(string address) => _reports.GetValueOrDefault(address);

    /// <summary>Returns the node's roles in the Akka cluster; none if it is not a member.</summary>
    public IEnumerable<string> RolesOf(string address) =>
        clusterMembers().Where(member => member.Address == address).SelectMany(member => member.Roles);

    /// <summary>Returns a running member whose first report is still to come; null if none.</summary>
    public ClusterMember? FindUnreported() =>
        clusterMembers()
            .Where(member => member is { Status: "Up", Unreachable: false })
            .FirstOrDefault(member => !_reports.TryGetValue(member.Address, out var report) || !IsFrom(report, member));

    private void Decide(bool isHeld, IReadOnlyList<ClusterMember> members, PdCall<ClusterVersionResponse> call)
    {
        var nodes = ListNodes(members);
        // Until the cluster is bootstrapped, PD doesn't know all its initial stores.
        var mayRaise = !isHeld && cluster.IsBootstrapped && nodes.Count > 0 && !nodes.Exists(node => node.IsSilent);
        var version = mayRaise ? Math.Max(Version, nodes.Min(node => node.Newest)) : Version;
        if (version != Version || isHeld != IsHeld)
            call.Events.Add(new ClusterVersionChanged { Version = version, IsHeld = isHeld });

        var next = nodes
            .Where(node => !node.IsSilent && node.Newest > version)
            .Select(node => node.Newest)
            .DefaultIfEmpty()
            .Max();
        foreach (var node in nodes)
            node.HoldsBack = next > 0 && (node.IsSilent || node.Newest < next);
        call.Response.Status = new ClusterVersionStatus
        {
            Version = version,
            IsHeld = isHeld,
            Next = next,
            Nodes = { nodes },
        };
    }

    /// <summary>Returns the nodes that belong to the cluster, and forgets the reports of all others.</summary>
    private List<NodeVersion> ListNodes(IReadOnlyList<ClusterMember> members)
    {
        var addresses = stores
            .All.Where(store => !StoreTable.IsGone(store))
            .Select(store => store.Address)
            .Concat(metaMembers().Select(member => member.Address))
            .Concat(members.Select(member => member.Address))
            .ToHashSet();
        foreach (var address in _reports.Keys.Where(address => !addresses.Contains(address)).ToList())
            _reports.Remove(address);
        var systems = members.ToLookup(member => member.Address);
        return [.. addresses.Order(StringComparer.Ordinal).Select(address => Describe(address, [.. systems[address]]))];
    }

    /// <param name="systems">
    /// The members at the address. While a restarted node replaces its former actor system, there can be two.
    /// </param>
    private NodeVersion Describe(string address, List<ClusterMember> systems) =>
        _reports.TryGetValue(address, out var report)
            ? new NodeVersion
            {
                Address = address,
                Release = report.Release,
                Newest = report.Newest,
                IsSilent = systems is not [{ Status: "Up", Unreachable: false } member] || !IsFrom(report, member),
            }
            : new NodeVersion { Address = address, IsSilent = true };

    private static bool IsFrom(ReportVersionRequest report, ClusterMember member) =>
        member.Address == report.Address && member.Uid == report.Uid;
}
