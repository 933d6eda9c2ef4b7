using System.Net;
using System.Net.Sockets;
using Akka.Actor;
using Akka.Hosting;
using Microsoft.Extensions.DependencyInjection;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Storage;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Hosting.Tests.Applications;

public sealed class PredecessorWaitTests : IDisposable
{
    private readonly TestApplication _application = new();
    private readonly TikvNodeOptions _options = new();
    private readonly List<string> _reports = [];
    private readonly FileStream _predecessor;

    public PredecessorWaitTests()
    {
        _application.Place(_options);
        StoreEngines.Open(_options.DataDirectory!).Dispose();
        _predecessor = File.OpenWrite(Path.Combine(_options.DataDirectory!, "LOCK"));
    }

    public void Dispose()
    {
        _predecessor.Dispose();
        _application.Dispose();
    }

    [Theory]
    [InlineData(2551)]
    [InlineData(2379)]
    [InlineData(20160)]
    [InlineData(20180)]
    public async Task Node_waits_for_a_port_that_closes_after_the_directory(int port)
    {
        using var listener = Listen(port);
        _predecessor.Dispose();

        var waiting = new PredecessorWait(_reports.Add, default).WaitAsync(await ConfigAsync());

        Assert.False(waiting.IsCompleted);
        listener.Stop();
        await waiting;
        Assert.StartsWith($"port {port + _application.PortOffset} on 127.0.0.1 is in use", Assert.Single(_reports));
    }

    [Fact]
    public async Task Node_without_a_store_ignores_the_ports_of_a_store()
    {
        using var listener = Listen(20160);
        _predecessor.Dispose();
        _options.Roles = ["pd"];

        await new PredecessorWait(_reports.Add, default).WaitAsync(await ConfigAsync());

        Assert.Empty(_reports);
    }

    [Fact]
    public async Task Node_does_not_wait_for_another_node_of_its_process()
    {
        _predecessor.Dispose();
        using var other = StoreDirectory.Lock(_options.DataDirectory!);

        await new PredecessorWait(_reports.Add, default).WaitAsync(await ConfigAsync());

        Assert.Empty(_reports);
    }

    [Fact]
    public async Task Directory_that_stays_in_use_is_reported_once_and_then_refused()
    {
        var wait = new PredecessorWait(_reports.Add, default) { Timeout = TimeSpan.FromMilliseconds(300) };
        var config = await ConfigAsync();

        var error = await Assert.ThrowsAsync<StorageException>(() => wait.WaitAsync(config));

        Assert.Contains($"{_options.DataDirectory} is in use", Assert.Single(_reports));
        Assert.EndsWith("choose another directory", error.Message);
    }

    [Fact]
    public async Task Application_can_be_stopped_while_its_node_waits()
    {
        using var host = _application.Build(services => services.AddTikvNode(_application.Place));
        var starting = host.StartAsync();
        await LogsWaitAsync();

        await host.StopAsync();

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => starting);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Shared_actor_system_waits_before_it_opens_its_port()
    {
        using var listener = Listen(2551);
        using var host = _application.Build(services =>
            services.AddAkka("tikv", akka => akka.WithTikv(_application.Place, shareActorSystem: true))
        );
        var starting = Task.Run(() => host.StartAsync());
        await LogsWaitAsync();

        _predecessor.Dispose();
        listener.Stop();

        await starting.WaitAsync(TestApplication.Timeout);
        await host.Services.GetRequiredService<ActorSystem>().GetTikv().ReadyAsync().WaitAsync(TestApplication.Timeout);
        await host.StopAsync();
        Assert.Single(_application.Log, entry => entry.Id == 167);
    }

    private Task LogsWaitAsync() =>
        Eventually.TrueAsync(() => _application.Log.Any(entry => entry.Id == 167), "the node logs that it waits");

    private Task<NodeConfig> ConfigAsync() => NodeConfig.CreateAsync(_options.ToCheckedConfig(), []);

    private TcpListener Listen(int port)
    {
        var listener = new TcpListener(IPAddress.Loopback, port + _application.PortOffset);
        listener.Start();
        return listener;
    }
}
