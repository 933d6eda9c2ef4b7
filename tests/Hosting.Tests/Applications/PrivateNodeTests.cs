using Akka.Hosting;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Nodes;
using TiKvActors.Client;
using TiKvActors.Host.Commands;
using TiKvActors.Host.Server;
using TiKvActors.Node.Grpc;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Protocol;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>Tests nodes that were given only a directory, and <c>tkv --data</c>.</summary>
public sealed class PrivateNodeTests : IDisposable
{
    private readonly TestApplication _application = new();
    private readonly TemporaryDirectory _root = new();

    public void Dispose()
    {
        _application.Dispose();
        _root.Dispose();
    }

    [Theory]
    [InlineData("Site=east", true)]
    [InlineData("Settings=tikv { gc.life-time = 1h, cluster.join = [], tls.ca-file = \"\" }", true)]
    [InlineData("Port=2551", false)]
    [InlineData("Host=127.0.0.1", false)]
    [InlineData("PublicPort=2551", false)]
    [InlineData("AdvertisedHost=shop", false)]
    [InlineData("ClientPortOffset=1", false)]
    [InlineData("Join:0=127.0.0.1:2551", false)]
    [InlineData("Settings=tikv.cluster.join = [\"127.0.0.1:2551\"]", false)]
    [InlineData("Settings=tikv.grpc.pd-port = 2379", false)]
    public async Task Node_is_private_unless_it_is_given_an_address_a_port_or_peers(string option, bool isPrivate)
    {
        var section = new ConfigurationBuilder().AddCommandLine([$"DataDirectory={_root.Path}", option]).Build();
        var read = new TikvNodeOptions();
        TikvNodeOptions.Reading(section, configure: null)(read);

        Assert.Equal(isPrivate, await IsPrivateAsync(read));
        Assert.Equal(isPrivate, await IsPrivateAsync(section.Get<TikvNodeOptions>()!));
    }

    [Fact]
    public async Task Applications_run_side_by_side_and_commands_reach_each_through_its_directory()
    {
        var first = _root.File("first");
        var tooLongForASocket = _root.File(new string('x', 120));
        var builder = WebApplication.CreateSlimBuilder(["--urls", "http://127.0.0.1:0"]);
        builder.Logging.ClearProviders();
        builder.Services.AddTikvNode(node => node.DataDirectory = first);
        await using var web = builder.Build();
        web.MapTikvManagement("/tikv").AllowAnonymous();
        using var actors = _application.Build(services =>
            services.AddAkka("tikv", akka =>
                akka.WithTikv(node => node.DataDirectory = tooLongForASocket, shareActorSystem: true)
                    .ConfigureLoggers(loggers => loggers.ClearLoggers().AddLoggerFactory())
            )
        );
        await Task.WhenAll(web.StartAsync(), actors.StartAsync());
        await (await ClientOfAsync(web)).Raw.PutAsync("fruit", "pears");
        var second = actors.Services.GetRequiredService<global::Akka.Actor.ActorSystem>().GetTikv();
        await second.ReadyAsync().WaitAsync(TestApplication.Timeout);
        await second.Client.Raw.PutAsync("fruit", "figs");

        Assert.Equal("fruit\tpears\n", await TkvAsync(first, "raw", "scan"));
        Assert.Equal("fruit\tfigs\n", await TkvAsync(tooLongForASocket, "raw", "scan"));
        Assert.Contains("pears", await TkvAsync(first, "raw", "export"));
        Assert.Contains("1 keys", await TkvAsync(first, "backup", "create", _root.File("backups"), "--via", "nodes"));
        var diagnosis = await Programs.TryTkvAsync("ctl", "diagnose", "--data", first);
        Assert.Contains("Each region has only 1 replica", diagnosis.Output);
        Assert.DoesNotContain("cannot reach", diagnosis.Output);
        using var http = new HttpClient { BaseAddress = new Uri(web.Urls.Single()) };
        Assert.Contains("pears", await http.GetStringAsync("/tikv/data"));
        string[] sockets = [PrivateSocket.Find(first)!, PrivateSocket.Find(tooLongForASocket)!];
        foreach (var socket in sockets)
        {
            if (!OperatingSystem.IsWindows())
                Assert.Equal(
                    UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute,
                    File.GetUnixFileMode(Path.GetDirectoryName(socket)!)
                );
        }

        await Task.WhenAll(web.StopAsync(), actors.StopAsync());
        Assert.DoesNotContain(sockets, File.Exists);
        Assert.False(Directory.Exists(Path.GetDirectoryName(sockets[1])));
        Assert.Contains(_application.Log, entry => entry.Id == 197 && entry.Text.Contains(tooLongForASocket));
    }

    [Fact]
    public async Task Stopped_application_is_restored_into_a_new_directory_and_flashed_back()
    {
        var (lost, data, backups) = (_root.File("lost"), _root.File("data"), _root.File("backups"));
        using (var original = await StartAsync(lost, node => node.ApiMode = "v1"))
        {
            await PutAsync(original, "stock", "40");
            await TkvAsync(lost, "backup", "create", backups);
            await original.StopAsync();
        }

        await Programs.RunTkvAsync(3, "restore", backups, "misspelt", "--data", data);
        await Programs.RunTkvAsync(3, "restore", backups, "--to", "1h", "--data", data);
        Assert.False(Directory.Exists(data));
        await TkvAsync(data, "restore", backups);

        ulong before;
        using (var restored = await StartAsync(data))
        {
            var client = await ClientOfAsync(restored);
            Assert.Equal("40", await client.Transactions.RunAsync(txn => txn.GetStringAsync("stock")));
            before = await client.Connection.GetTimestampsAsync(1, CancellationToken.None);
            await PutAsync(restored, "stock", "0");
            await restored.StopAsync();
        }

        await TkvAsync(data, "ctl", "flashback", "--all", "--to", $"{before}");
        Assert.Equal("40\n", await TkvAsync(data, "txn", "get", "stock"));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Stopped_directory_keeps_its_port_and_writes_its_log_only_for_a_command_about_that_log()
    {
        var data = _root.File("data");
        var logs = _root.File("logs");
        var offset = Ports.FreeOffset();
        using (var host = await StartAsync(data, node =>
            {
                node.Port = Ports.Node + offset;
                node.ClientPortOffset = offset;
            }))
        {
            await Programs.RunTkvAsync(0, "backup", "log", "start", logs, $"--endpoint=127.0.0.1:{Ports.Pd + offset}");
            await PutAsync(host, "stock", "40");
            await host.StopAsync();
        }

        var files = Directory.GetFiles(logs, "*", SearchOption.AllDirectories);
        Assert.Contains($"127.0.0.1:{Ports.Node + offset}", await TkvAsync(data, "ctl", "store", "list"));
        await TkvAsync(data, "bench", "get", "--seconds", "12", "--clients", "1", "--keys", "1");
        Assert.Equal(files, Directory.GetFiles(logs, "*", SearchOption.AllDirectories));

        await TkvAsync(data, "backup", "log", "stop");
        await TkvAsync(_root.File("restored"), "restore", logs, "--to", "latest");
        Assert.Equal("40\n", await TkvAsync(_root.File("restored"), "txn", "get", "stock"));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Command_follows_a_restart_of_the_application()
    {
        var data = _root.File("data");
        using var first = await StartAsync(data);
        await PutAsync(first, "stock", "40");
        await using var shell = new TkvProcess($"txn shell --data \"{data}\"");
        await shell.TypeAsync("get stock");
        await shell.PrintsAsync("40");
        await first.StopAsync();

        using var second = await StartAsync(data);
        await PutAsync(second, "stock", "39");
        await shell.TypeAsync("get stock");
        await shell.PrintsAsync("39");
        await second.StopAsync();
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Command_in_a_stopped_directory_collects_no_garbage_and_keeps_the_cluster_version()
    {
        var data = _root.File("data");
        using (
            var host = await StartAsync(data, node => node.Settings = "tikv.internal.cluster.allows-new-version=off")
        )
            await host.StopAsync();

        Assert.Contains("PD does not move the safe points", await TkvAsync(data, "ctl", "gc"));
        var command = Tkv.Root().Parse(["ctl", "gc", "--data", data]);
        await using var node = await TemporaryNode.StartIfStoppedAsync(
            command,
            TextWriter.Null,
            CancellationToken.None
        );
        var version = ClusterVersionGate.Get(node!.System);
        await Eventually.TrueAsync(() => version.Status?.Nodes is [{ IsSilent: false }], "PD has the node's report");
        Assert.Equal(ClusterVersions.First, version.Status!.Version);
    }

    [Fact]
    public async Task Damaged_directory_is_told_to_restore_a_backup()
    {
        var data = _root.File("data");
        using (var host = await StartAsync(data))
        {
            await PutAsync(host, "stock", "40");
            await host.StopAsync();
        }

        foreach (var file in new[] { "raft/CURRENT", "data/CURRENT", "meta", "identity" })
        {
            var path = Path.Combine(data, file);
            var whole = await File.ReadAllBytesAsync(path);
            await File.WriteAllTextAsync(path, "garbage");

            var (_, error) = await Programs.RunTkvAsync(1, "txn", "get", "stock", "--data", data);

            Assert.Contains("restore a backup into a new one", error);
            Assert.DoesNotContain("copies the data", error);
            await File.WriteAllBytesAsync(path, whole);
        }

        File.Delete(Path.Combine(data, "meta"));
        var refusal = await Assert.ThrowsAnyAsync<Exception>(async () =>
        {
            using var host = await StartAsync(data);
            await ClientOfAsync(host);
        });
        Assert.Contains("restore a backup", refusal.Message);
    }

    [Theory]
    [InlineData("not the data directory of a node", "--data", "nowhere")]
    [InlineData("--data is empty", "--data", "")]
    [InlineData("give only one of --data and --endpoint", "--data", "nowhere", "--endpoint", "pd")]
    public async Task Command_refuses_a_bad_directory(string error, params string[] options) =>
        Assert.Contains(error, (await Programs.RunTkvAsync(2, ["raw", "get", "key", .. options])).Error);

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Private_node_grows_to_three_instances_and_is_private_again_only_without_them()
    {
        var data = _root.File("0");
        using (var alone = await StartAsync(data))
        {
            await PutAsync(alone, "stock", "40");
            await alone.StopAsync();
        }

        int[] offsets = [Ports.FreeOffset(), Ports.FreeOffset(), Ports.FreeOffset()];
        string[] addresses = [.. offsets.Select(offset => $"127.0.0.1:{Ports.Node + offset}")];
        var endpoint = $"--endpoint=127.0.0.1:{Ports.Pd + offsets[0]}";
        await RunThreeAsync(async hosts =>
        {
            var client = await ClientOfAsync(hosts[2]);
            Assert.Equal("40", await client.Transactions.RunAsync(txn => txn.GetStringAsync("stock")));
            Assert.Contains("--endpoint", (await Programs.RunTkvAsync(1, "txn", "scan", "--data", data)).Error);
            await Programs.RunTkvAsync(0, "ctl", "config", "set", "max-replicas", "3", "--wait", endpoint);
        });
        foreach (var node in new[] { "0", "1", "2" })
            Assert.False(await IsPrivateAsync(new TikvNodeOptions { DataDirectory = _root.File(node) }));
        Assert.Contains("has other nodes", (await Programs.RunTkvAsync(1, "txn", "scan", "--data", data)).Error);

        await RunThreeAsync(async hosts =>
        {
            await Programs.RunTkvAsync(0, "ctl", "config", "set", "max-replicas", "1", endpoint);
            foreach (var address in addresses[1..])
                await Programs.RunTkvAsync(0, "ctl", "cluster", "remove", address, endpoint);
            await Task.WhenAll(hosts[1..].Select(host => host.WaitForShutdownAsync()))
                .WaitAsync(2 * TestApplication.Timeout);
            await Eventually.TrueAsync(() => !DirectoryPeers.Exist(data), "the first node is alone");
        });
        Assert.Equal("40\n", await TkvAsync(data, "txn", "get", "stock"));

        async Task RunThreeAsync(Func<IHost[], Task> run)
        {
            var hosts = await Task.WhenAll(offsets.Select((offset, i) => StartAsync(_root.File($"{i}"), node =>
                        {
                            node.Port = Ports.Node + offset;
                            node.ClientPortOffset = offset;
                            node.Join = addresses;
                            node.StopWait = TimeSpan.Zero;
                            node.Settings = "tikv.resources.share = 0.15";
                        })));
            try
            {
                await run(hosts);
            }
            finally
            {
                await Task.WhenAll(hosts.Select(host => host.StopAsync()));
                Array.ForEach(hosts, host => host.Dispose());
            }
        }
    }

    private static async Task<bool> IsPrivateAsync(TikvNodeOptions options) =>
        (await NodeConfig.CreateAsync(options.ToCheckedConfig(), [])).Ports.IsPrivate;

    private static async Task<string> TkvAsync(string directory, params string[] command) =>
        (await Programs.RunTkvAsync(0, [.. command, "--data", directory])).Output;

    private static async Task<TikvClient> ClientOfAsync(IHost host)
    {
        var node = host.Services.GetRequiredService<TikvService>();
        await node.ReadyAsync().WaitAsync(TestApplication.Timeout);
        return node.Client;
    }

    private static async Task PutAsync(IHost host, string key, string value) =>
        await (await ClientOfAsync(host)).Transactions.RunAsync(txn => txn.PutAsync(key, value));

    private async Task<IHost> StartAsync(string directory, Action<TikvNodeOptions>? configure = null)
    {
        var host = _application.Build(services =>
            services.AddTikvNode(node =>
            {
                node.DataDirectory = directory;
                configure?.Invoke(node);
            })
        );
        await host.StartAsync();
        await ClientOfAsync(host);
        return host;
    }
}
