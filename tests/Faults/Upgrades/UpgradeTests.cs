using System.Text.Json;
using Google.Protobuf;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using TiKvActors.Client;
using TiKvActors.Hosting;
using TiKvActors.Protocol;
using TiKvActors.Storage;

namespace TiKvActors.Faults.Upgrades;

/// <summary>
/// Tests how the cluster version is held, raised and enforced, with a <see cref="SimulatedRelease"/>. Whether two real
/// builds work together is the subject of <c>tkv stress upgrade</c>.
/// </summary>
[Trait("Tier", "Full")]
[Collection(nameof(Environment.ExitCode))]
public sealed class UpgradeTests(ITestOutputHelper print) : IAsyncLifetime
{
    private const uint Old = ClusterVersions.Newest;
    private const uint New = Old + 1;

    private readonly TemporaryDirectory _root = new();
    private readonly TestApplication _application = new();
    private ServerCluster _cluster = null!;

    /// <summary>The release of the node that is launched next; null for this one.</summary>
    private ProgramVersion? _release;

    public async ValueTask InitializeAsync() => await File.WriteAllTextAsync(_root.File("next.conf"), Greetings.Hocon);

    public async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        _application.Dispose();
        _root.Dispose();
        Environment.ExitCode = 0;
    }

    [Fact]
    public async Task Cluster_is_upgraded_node_by_node_under_load_and_then_refuses_the_old_release()
    {
        CreateCluster(nodes: 4, members: 3);
        await _cluster.StartAsync(0, 1, 2);
        await _cluster.RunAsync("ctl", "region", "split", "2");
        await using var load = new FaultlessLoad(_cluster.Endpoints);
        await load.ProgressAsync();
        await IsRefusedAsync(
            Launch(3, SimulatedRelease.AfterNext, "--role store"),
            $"too new: the cluster has cluster version {Old}"
        );

        foreach (var node in new[] { 0, 1 })
        {
            // Neither a split nor a stop just after it may fail a call.
            await _cluster.RunAsync("ctl", "region", "split", $"{node}");
            await StopAsync(node);
            await load.ProgressAsync();
            await Launch(node, SimulatedRelease.Next).ReadyAsync();
            await load.ProgressAsync();
        }

        await WaitsForAsync(_cluster.AddressOf(2), isSilent: false);
        Assert.Contains(
            $"cluster version {Old}; version {New} waits for {_cluster.AddressOf(2)}",
            await _cluster.RunAsync("ctl", "cluster", "show"),
            StringComparison.Ordinal
        );
        Assert.Contains(
            $"{New} waits for {_cluster.AddressOf(2)} (runs",
            await DiagnoseAsync(),
            StringComparison.Ordinal
        );
        await _cluster.RunAsync("ctl", "region", "split", "2/");
        await StopAsync(2);
        await WaitsForAsync(_cluster.AddressOf(2), isSilent: true);
        await IsRefusedAsync(
            Launch(2, SimulatedRelease.AfterNext),
            $"too new: directory {DirectoryOf(2)} has cluster version {Old}"
        );
        await load.ProgressAsync();
        await FeatureIsOffAsync(0, 1);

        await Launch(2, SimulatedRelease.Next).ReadyAsync();
        await FeatureIsOnAsync(0, 1, 2);
        await load.ProgressAsync();
        await IsRefusedAsync(Launch(3, null, "--role store"), $"too old: the cluster has cluster version {New}");
        await StopAsync(2);
        await IsRefusedAsync(Launch(2, null), $"too old: directory {DirectoryOf(2)} has cluster version {New}");
        await load.ProgressAsync();
        await load.EndAsync();
        print.WriteLine($"{load.Writes} writes");

        // Node 2 has missed the raise, and would complete the majority of the only other node. PD is unavailable.
        ForgetRaise(2);
        await _cluster[1].KillAsync();
        await IsRefusedAsync(Launch(2, null), $"too old: the cluster has cluster version {New}");

        await Task.WhenAll(
            Launch(1, SimulatedRelease.Next).ReadyAsync(),
            Launch(2, SimulatedRelease.Next).ReadyAsync()
        );
        await FeatureIsOnAsync(1, 2);
        await load.VerifyAsync();
        await _cluster.RunAsync("ctl", "region", "verify");
    }

    [Fact]
    public async Task Node_can_go_back_while_the_version_is_held_and_an_old_application_holds_it_back_too()
    {
        CreateCluster(nodes: 2, members: 1);
        await Task.WhenAll(Launch(0, null, "--role pd").ReadyAsync(), Launch(1, null, "--role store").ReadyAsync());
        await _cluster.RunAsync("raw", "put", "key", "value");
        // A new cluster begins with the first version, which the next release doesn't open.
        foreach (var node in new[] { 0, 1 })
            await _cluster[node].PrintsAsync($"now has cluster version {Old}");
        Assert.Equal($"cluster version {Old}, held", await _cluster.RunAsync("ctl", "cluster", "hold-version"));
        await RestartAsync(1, SimulatedRelease.Next, "--role store");
        await WaitsForAsync(_cluster.AddressOf(0), isSilent: false);
        await RestartAsync(0, SimulatedRelease.Next, "--role pd");
        await VersionsAsync(status =>
            status is { Version: Old, IsHeld: true, Next: New } && !status.Nodes.Any(n => n.HoldsBack)
        );
        Assert.Contains("tkv ctl cluster release-version", await DiagnoseAsync(), StringComparison.Ordinal);
        await FeatureIsOffAsync(0, 1);

        await RestartAsync(1, null, "--role store");
        Assert.Equal("value", await _cluster.RunAsync("raw", "get", "key"));
        await RestartAsync(1, SimulatedRelease.Next, "--role store");

        using (var application = await StartApplicationAsync())
        {
            var node = application.Services.GetRequiredService<TikvService>();
            await node.ReadyAsync().WaitAsync(TestApplication.Timeout);
            var address = Actors.Nodes.Tikv.Get(node.System).Address;
            await WaitsForAsync(address, isSilent: false);
            using var released = JsonDocument.Parse(
                await _cluster.RunAsync("ctl", "cluster", "release-version", "--json")
            );
            var status = released.RootElement;
            Assert.Equal(
                (Old, false),
                (status.GetProperty("clusterVersion").GetUInt32(), status.GetProperty("held").GetBoolean())
            );
            var late = Assert.Single(status.GetProperty("nodes").EnumerateArray(), n =>
                n.GetProperty("holdsBack").GetBoolean()
            );
            Assert.Equal(address, late.GetProperty("address").GetString());
            await FeatureIsOffAsync(0, 1);
            await application.StopAsync();
        }

        await FeatureIsOnAsync(0, 1);
        using var old = await StartApplicationAsync();
        var refusal = await Assert.ThrowsAsync<StorageException>(() =>
            old.Services.GetRequiredService<TikvService>().ReadyAsync().WaitAsync(TestApplication.Timeout)
        );
        Assert.Contains($"too old: the cluster has cluster version {New}", refusal.Message, StringComparison.Ordinal);
        await old.WaitForShutdownAsync().WaitAsync(TestApplication.Timeout);
        Assert.Equal(1, Environment.ExitCode);
    }

    private void CreateCluster(int nodes, int members) =>
        _cluster = new ServerCluster(nodes, print)
        {
            Members = members,
            Root = _root.Path,
            Environment = _ => _release is null ? null : SimulatedRelease.EnvironmentOf(_release),
        };

    private string DirectoryOf(int node) => _root.File($"node-{node}");

    private TkvProcess Launch(int node, ProgramVersion? release, string arguments = "")
    {
        _release = release;
        return _cluster.Launch(
            node,
            release is null ? arguments : $"{arguments} --config \"{_root.File("next.conf")}\""
        );
    }

    private async Task StopAsync(int node)
    {
        await Eventually.TrueAsync(
            async () =>
                (await _cluster.TryAsync("ctl", "cluster", "safe-to-stop", _cluster.AddressOf(node))).ExitCode == 0,
            $"node {node} is safe to stop"
        );
        Assert.Equal(0, await _cluster[node].TerminateAsync());
    }

    /// <summary>Restarts a node that the cluster can't spare.</summary>
    private async Task RestartAsync(int node, ProgramVersion? release, string arguments)
    {
        Assert.Equal(0, await _cluster[node].TerminateAsync());
        await Launch(node, release, arguments).ReadyAsync();
    }

    /// <summary>Starts an application of this release, whose node has the role client.</summary>
    private async Task<IHost> StartApplicationAsync()
    {
        var host = _application.Build(services =>
            services.AddTikvNode(node =>
            {
                node.Roles = [TikvRoles.Client];
                node.Port = 0;
                node.Join = [_cluster.AddressOf(0)];
            })
        );
        await host.StartAsync();
        return host;
    }

    /// <summary>
    /// Makes a directory look as if its node had crashed just before it recorded the new cluster version.
    /// </summary>
    private void ForgetRaise(int node)
    {
        var file = Path.Combine(DirectoryOf(node), "identity");
        var identity = StoreIdentity.Parser.ParseFrom(File.ReadAllBytes(file));
        File.WriteAllBytes(file, new StoreIdentity(identity) { ClusterVersion = Old }.ToByteArray());
    }

    private async Task<string> DiagnoseAsync() =>
        string.Join(
            ' ',
            (await _cluster.TryAsync("ctl", "diagnose")).Output.Split(
                [' ', '\n'],
                StringSplitOptions.RemoveEmptyEntries
            )
        );

    private static async Task IsRefusedAsync(TkvProcess node, string reason)
    {
        Assert.Equal(1, await node.ExitAsync());
        Assert.Contains(reason, node.Output, StringComparison.Ordinal);
        Assert.DoesNotContain("ready in", node.Output, StringComparison.Ordinal);
    }

    /// <summary>Waits until PD has heard that all nodes but one support the new version.</summary>
    private Task WaitsForAsync(string address, bool isSilent) =>
        VersionsAsync(status =>
            status is { Version: Old, Next: New }
            && status.Nodes.Where(n => n.HoldsBack).ToList() is [var late]
            && (late.Address, late.IsSilent) == (address, isSilent)
        );

    /// <summary>Waits until all running PD nodes show such versions.</summary>
    private async Task VersionsAsync(Func<ClusterVersionStatus, bool> condition)
    {
        foreach (var node in Enumerable.Range(0, _cluster.Members).Where(node => !_cluster[node].HasExited))
        {
            await using var client = new TikvClient(_cluster.PdOf(node));
            ClusterVersionStatus? last = null;
            await Eventually.TrueAsync(
                async () =>
                {
                    last = (await client.Admin.Nodes.ListAsync()).Versions;
                    return last is not null && condition(last);
                },
                () => $"node {node} shows other versions than {last}"
            );
        }
    }

    private async Task FeatureIsOffAsync(params int[] nodes)
    {
        foreach (var node in nodes)
        {
            await _cluster[node].PrintsAsync(Greetings.Off);
            Assert.DoesNotContain(Greetings.GreetedBy, _cluster[node].Output, StringComparison.Ordinal);
        }
    }

    private Task FeatureIsOnAsync(params int[] nodes) =>
        Task.WhenAll(
            from node in nodes
            from other in nodes
            select _cluster[node].PrintsAsync($"{Greetings.GreetedBy} {_cluster.AddressOf(other)}")
        );
}
