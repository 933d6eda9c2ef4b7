using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Tests;

/// <summary>Tests a cluster with a node that only runs PD, one that only has a store, and an application.</summary>
public sealed class ClusterVersionTests
{
    private const string PdNode = "pd:1";
    private const string StoreNode = "store:1";
    private const string Application = "application:1";

    private static readonly string[] _nodes = [PdNode, StoreNode, Application];

    private readonly PdConfig _config = new(1, APIVersion.V2);
    private readonly List<IMessage> _journal = [];
    private readonly List<ClusterMember> _members = [];
    private PdState _pd;
    private byte _incarnations;
    private long _uids;

    public ClusterVersionTests()
    {
        _pd = NewPd();
        Persist(_pd.Start(ClusterInitialization.New(_config, 42)));
        Ask<PutStoreResponse>(
            new PutStoreRequest
            {
                Store = new Store { Id = 1, Address = StoreNode },
            }
        );
        foreach (var node in _nodes)
            Start(node, 1);
    }

    public static TheoryData<string> Nodes => [.. _nodes];

    [Theory]
    [MemberData(nameof(Nodes))]
    public void Version_is_raised_when_the_last_node_supports_it(string last)
    {
        var status = StartAll(2, except: last);
        Assert.Equal((1u, 2u), (_pd.ClusterVersion, status.Next));
        Assert.Equal(last, Assert.Single(status.Nodes, node => node.HoldsBack).Address);

        status = Start(last, 3);
        Assert.Equal((2u, 2u, 3u), (_pd.ClusterVersion, status.Version, status.Next));
    }

    [Theory]
    [InlineData(PdNode, StoreNode)]
    [InlineData(StoreNode, PdNode)]
    public void Node_with_data_that_is_down_holds_the_version_back_even_if_it_was_upgraded(string down, string other)
    {
        Start(Application, 2);
        Start(down, 2);
        Stop(down);
        var late = Assert.Single(Start(other, 2).Nodes, node => node.HoldsBack);
        Assert.Equal((1u, down, true), (_pd.ClusterVersion, late.Address, late.IsSilent));

        Join(down);
        Assert.Equal(1u, Report(other, 2).Version);
        Assert.Equal(2u, Report(down, 2).Version);
    }

    [Fact]
    public void Application_holds_the_version_back_until_it_is_no_longer_a_member()
    {
        Start(Application, 2);
        _members.Single(member => member.Address == Application).Unreachable = true;
        Assert.Equal(1u, StartAll(2, except: Application).Version);
        Stop(Application);
        Assert.Equal(2u, Report(PdNode, 2).Version);
    }

    [Fact]
    public void Store_that_was_destroyed_no_longer_holds_the_version_back()
    {
        var lost = new Store { Id = 2, Address = "lost:1" };
        Ask<PutStoreResponse>(new PutStoreRequest { Store = lost });
        Assert.Equal(1u, StartAll(2).Version);
        Persist([
            new StoreTableChanged
            {
                Store = new Store(lost) { State = StoreState.Offline, PhysicallyDestroyed = true },
            },
        ]);
        Assert.Equal(2u, Report(PdNode, 2).Version);
    }

    [Fact]
    public void Late_report_of_a_former_process_is_ignored()
    {
        var former = _members.Single(member => member.Address == StoreNode).Uid;
        Start(StoreNode, 1);
        StartAll(2, except: StoreNode);
        Ask<ClusterVersionResponse>(
            new ReportVersionRequest
            {
                Address = StoreNode,
                Uid = former,
                Newest = 2,
            }
        );
        Assert.Equal(1u, _pd.ClusterVersion);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Hold_and_version_survive_a_restart_of_PD(bool throughSnapshot)
    {
        Ask<ClusterVersionResponse>(new HoldClusterVersionRequest { IsHeld = true });
        RestartPd(throughSnapshot);
        var status = StartAll(2);
        Assert.Equal((1u, true, 2u), (status.Version, status.IsHeld, status.Next));
        Assert.DoesNotContain(status.Nodes, node => node.HoldsBack);

        Assert.Equal(2u, Ask<ClusterVersionResponse>(new HoldClusterVersionRequest { IsHeld = false }).Status.Version);
        RestartPd(throughSnapshot);
        status = StartAll(1);
        Assert.Equal((2u, false, 0u), (status.Version, status.IsHeld, status.Next));
    }

    [Fact]
    public void Reports_are_not_persisted()
    {
        var events = _journal.Count;
        StartAll(2, except: PdNode);
        Assert.Equal(events, _journal.Count);
    }

    [Fact]
    public void Reset_keeps_the_higher_of_the_versions_of_PD_and_of_the_surviving_node()
    {
        Persist([new PdStateReset { ClusterVersion = 3 }]);
        Assert.Equal(3u, _pd.ClusterVersion);
        Persist([new PdStateReset { ClusterVersion = 2 }]);
        Assert.Equal(3u, _pd.ClusterVersion);
    }

    [Fact]
    public void New_cluster_keeps_the_version_of_its_initiator_until_it_is_bootstrapped()
    {
        _pd = NewPd();
        Persist(_pd.Start(ClusterInitialization.New(_config, 42, version: 2)));
        Assert.Equal(2u, StartAll(3).Version);
        Ask<PutStoreResponse>(
            new PutStoreRequest
            {
                Store = new Store { Id = 1, Address = StoreNode },
            }
        );
        Assert.Equal(3u, Report(PdNode, 3).Version);
    }

    [Theory]
    [MemberData(nameof(Nodes))]
    public void Upgraded_cluster_requires_serverAuth_once_the_last_node_has_it(string last)
    {
        Persist([new AccessPolicy { Version = 5, IsEnabled = true }]);
        Assert.Equal(_nodes.Order(), Access().AwaitedNodes);
        foreach (var node in _nodes)
            ReportCertificate(node, serverAuth: node != last);
        Assert.Equal([last], Access().AwaitedNodes);
        Assert.False(Access().Policy.RequiresServerAuth);

        ReportCertificate(last, serverAuth: true);
        Assert.True(Access().Policy is { RequiresServerAuth: true, Version: 6 });

        RestartPd(throughSnapshot: true);
        ReportCertificate(last, serverAuth: false);
        Assert.True(Access().Policy.RequiresServerAuth);

        GetAccessResponse Access() => Ask<GetAccessResponse>(new GetAccessRequest());

        void ReportCertificate(string node, bool serverAuth) =>
            Ask<ClusterVersionResponse>(
                new ReportVersionRequest
                {
                    Address = node,
                    Uid = _members.Single(member => member.Address == node).Uid,
                    ServerAuth = serverAuth,
                }
            );
    }

    private PdState NewPd() =>
        new(
            _config,
            ByteString.CopyFrom(++_incarnations),
            () => [new MetaMember { Id = 1, Address = PdNode }],
            () => _members
        );

    private void RestartPd(bool throughSnapshot)
    {
        var snapshot = _pd.ToSnapshot();
        _pd = NewPd();
        if (throughSnapshot)
            _pd.Restore(snapshot);
        else
            _journal.ForEach(_pd.Apply);
        Persist(_pd.Start([]));
    }

    private void Stop(string node) => _members.RemoveAll(member => member.Address == node);

    private void Join(string node) =>
        _members.Add(
            new ClusterMember
            {
                Address = node,
                Uid = ++_uids,
                Status = "Up",
            }
        );

    /// <summary>
    /// Starts a new process of a node, whose program supports the cluster versions up to the given one.
    /// </summary>
    private ClusterVersionStatus Start(string node, uint newest)
    {
        Stop(node);
        Join(node);
        return Report(node, newest);
    }

    private ClusterVersionStatus StartAll(uint newest, string? except = null) =>
        _nodes.Where(node => node != except).Select(node => Start(node, newest)).ToList()[^1];

    private ClusterVersionStatus Report(string node, uint newest) =>
        Ask<ClusterVersionResponse>(
            new ReportVersionRequest
            {
                Address = node,
                Uid = _members.Single(member => member.Address == node).Uid,
                Newest = newest,
                WithNodes = true,
            }
        ).Status;

    private T Ask<T>(IPdRequest request)
        where T : IPdResponse
    {
        request.Header = new RequestHeader { ClusterId = 42 };
        var decision = _pd.Process(request, TimeSpan.Zero, 0)!.Value;
        Persist(decision.Events);
        var response = Assert.IsType<T>(decision.Response);
        Assert.Null(response.Header.Error);
        return response;
    }

    private void Persist(IEnumerable<IMessage> events)
    {
        foreach (var @event in events)
        {
            _journal.Add(@event);
            _pd.Apply(@event);
        }
    }
}
