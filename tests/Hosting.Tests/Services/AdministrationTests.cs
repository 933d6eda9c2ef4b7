using Akka.Configuration;
using Google.Protobuf;
using Grpc.Core;
using Grpc.Net.Client;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using TiKvActors.Node.Web;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Pdpb;
using Change = TiKvActors.Protocol.ClusterChangeRequest.Types.Change;

namespace TiKvActors.Hosting.Tests.Services;

/// <summary>
/// Tests administration over gRPC: through a node in an application, and through a member without a store, which
/// forwards the requests.
/// </summary>
public sealed class AdministrationTests(AdministrationTests.Cluster cluster)
    : IClassFixture<AdministrationTests.Cluster>
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);

    private readonly int _port = cluster.Port;
    private readonly IHost _node = cluster.Node;
    private readonly IHost _member = cluster.Member;

    [Fact]
    public async Task Every_node_serves_administration()
    {
        foreach (var application in new[] { _node, _member })
        {
            using var channel = Connect(application);
            var client = new Administration.AdministrationClient(channel);
            var identity = await client.GetClusterIdentityAsync(new GetClusterIdentityRequest());
            var header = new RequestHeader { ClusterId = identity.Header.ClusterId };
            var store = Assert.Single(
                (await client.GetStoreStatusAsync(new GetStoreStatusRequest { Header = header })).Stores
            );
            var statistics = await client.GetStoreStatisticsAsync(
                new StoreStatisticsRequest { StoreId = store.Store.Id }
            );
            Assert.Equal((store.Store.Id, (ulong)Environment.ProcessId), (statistics.StoreId, statistics.ProcessId));
            var keyspace = await client.CreateKeyspaceAsync(
                new CreateKeyspaceRequest { Header = header, Name = application == _node ? "one" : "two" }
            );
            Assert.Null(keyspace.Header.Error);

            var state = await client.GetClusterStateAsync(new ClusterStateRequest());
            Assert.Equal($"127.0.0.1:{_port}", state.Pd);
            Assert.Equal(2, state.Members.Count);
            var members = await client.ChangeMembersAsync(
                new MetaMembersRequest { List = new MetaMembersRequest.Types.List() }
            );
            Assert.Equal($"127.0.0.1:{_port}", Assert.Single(members.Members).Address);
            var change = await client.ChangeClusterAsync(
                new ClusterChangeRequest { Change = Change.Down, Address = "127.0.0.1:1" }
            );
            Assert.StartsWith("127.0.0.1:1 is not a member", change.Error, StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task Request_for_an_unknown_store_or_cluster_is_refused()
    {
        using var channel = Connect(_member);
        var client = new Administration.AdministrationClient(channel);
        await RefusedAsync(StatusCode.FailedPrecondition, client.GetStoreStatisticsAsync(new StoreStatisticsRequest()));
        await RefusedAsync(
            StatusCode.NotFound,
            client.GetStoreStatisticsAsync(new StoreStatisticsRequest { StoreId = 77 })
        );
        var stranger = new GetStoreStatusRequest { Header = new RequestHeader { ClusterId = 1 } };
        await RefusedAsync(StatusCode.FailedPrecondition, client.GetStoreStatusAsync(stranger));
    }

    [Fact]
    public async Task A_node_in_an_application_serves_clients_of_PD()
    {
        await ServiceOf(_node).Node.Ports!.Serving.WaitAsync(_timeout);
        using var channel = Connect(_node);
        var members = await new PD.PDClient(channel).GetMembersAsync(new GetMembersRequest());
        Assert.Equal($"http://{ServiceOf(_node).Node.Ports!.PdAddress}", Assert.Single(members.Leader.ClientUrls));
    }

    /// <summary>TiKV's clients wait no longer than three seconds for PD.</summary>
    [Fact]
    public async Task PD_splits_a_region_at_many_keys_with_one_command()
    {
        await ServiceOf(_node).Node.Ports!.Serving.WaitAsync(_timeout);
        using var channel = Connect(_node);
        var client = new PD.PDClient(channel);
        var header = new RequestHeader
        {
            ClusterId = (await client.GetMembersAsync(new GetMembersRequest())).Header.ClusterId,
        };
        var keys = Enumerable
            .Range(0, 200)
            .Select(i => RegionKeys.FromTxnKey(ByteString.CopyFromUtf8($"x\0\0\0{i:D4}")))
            .ToList();
        var request = new SplitRegionsRequest { Header = header, SplitKeys = { keys.Append(keys[0]) } };
        var split = await client.SplitRegionsAsync(request, deadline: DateTime.UtcNow + _timeout);
        Assert.Equal((100ul, keys.Count), (split.FinishedPercentage, split.RegionsId.Distinct().Count()));
        var last = await client.GetRegionAsync(new GetRegionRequest { Header = header, RegionKey = keys[^1] });
        Assert.Equal((keys[^1], split.RegionsId[^1]), (last.Region.StartKey, last.Region.Id));
        // Clients wait only three seconds. With a command for each key, the regions would have different versions.
        var regions = await client.ScanRegionsAsync(
            new ScanRegionsRequest
            {
                Header = header,
                StartKey = keys[0],
                Limit = keys.Count,
            }
        );
        Assert.Single(regions.Regions.DistinctBy(found => found.Region_.RegionEpoch.Version));
    }

    [Fact]
    public async Task Node_does_not_start_when_its_PD_port_is_in_use()
    {
        var port = ServiceOf(_node).Node.Ports!.PdAddress.Split(':')[1];
        using var late = Application(
            new TikvNodeOptions
            {
                Roles = [TikvRoles.Client],
                Port = 0,
                // The node must not join the shared cluster, whose members another test counts.
                Join = ["127.0.0.1:1"],
                Config = ConfigurationFactory.ParseString($"tikv.grpc.pd-port = {port}"),
            }
        );
        var refusal = await Assert.ThrowsAsync<PortInUseException>(() => late.StartAsync());
        Assert.Equal(($"{port}", "tikv.grpc.pd-port"), ($"{refusal.Port}", refusal.Setting));
    }

    private static async Task RefusedAsync<T>(StatusCode status, AsyncUnaryCall<T> call) =>
        Assert.Equal(status, (await Assert.ThrowsAsync<RpcException>(() => call.ResponseAsync)).StatusCode);

    private static GrpcChannel Connect(IHost application) =>
        GrpcChannel.ForAddress($"http://{ServiceOf(application).Node.Ports!.PdAddress}");

    private static TikvService ServiceOf(IHost application) => application.Services.GetRequiredService<TikvService>();

    private static IHost Application(TikvNodeOptions options)
    {
        var builder = new HostApplicationBuilder(new HostApplicationBuilderSettings { DisableDefaults = true });
        builder.Services.AddSingleton(Options.Create(options)).AddTikvNode(_ => { });
        return builder.Build();
    }

    public sealed class Cluster : IAsyncLifetime
    {
        private readonly TemporaryDirectory _data = new();

        public int Port { get; } = 2551 + Ports.FreeOffset();

        public IHost Node { get; private set; } = null!;

        public IHost Member { get; private set; } = null!;

        public async ValueTask InitializeAsync()
        {
            Node = Application(
                new TikvNodeOptions
                {
                    DataDirectory = _data.Path,
                    Port = Port,
                    ClientPortOffset = Port - 2551,
                }
            );
            Member = Application(
                new TikvNodeOptions
                {
                    Roles = [TikvRoles.Client],
                    Port = 0,
                    Join = [$"127.0.0.1:{Port}"],
                }
            );
            foreach (var application in new[] { Node, Member })
            {
                await application.StartAsync();
                await ServiceOf(application).ReadyAsync().WaitAsync(_timeout);
            }
        }

        public async ValueTask DisposeAsync()
        {
            foreach (var application in new[] { Member, Node })
            {
                await application.StopAsync();
                application.Dispose();
            }

            _data.Dispose();
        }
    }
}
