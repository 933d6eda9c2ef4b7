// An application that runs a node of a cluster in its own process. Start a cluster of one node:
//     dotnet run --project samples/EmbeddedNode
// Then start a second application in another terminal. It uses the cluster without a store of its own:
//     dotnet run --project samples/EmbeddedNode -- --client 127.0.0.1:2551

using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using TiKvActors.Hosting;

var builder = Host.CreateApplicationBuilder();
builder.Services.AddTiKvActors(args is ["--client", var pd]
    ? new TikvNodeOptions { Roles = [TikvRoles.Client], Port = 0, Members = [$"1@{pd}"] }
    : new TikvNodeOptions { DataDirectory = args is ["--data", var directory] ? directory : "data/embedded" });
builder.Services.AddHostedService<Counter>();
await builder.Build().RunAsync();

/// <summary>Counts in the cluster how often the sample was started.</summary>
internal sealed class Counter(TikvService tikv, ILogger<Counter> log) : BackgroundService
{
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        await tikv.ReadyAsync(stoppingToken);
        await using var client = await tikv.ConnectAsync(cancellation: stoppingToken);
        var key = "runs"u8.ToArray();
        while (true)
        {
            var before = await client.Raw.GetAsync(key, stoppingToken);
            var runs = before is null ? 1 : int.Parse(Encoding.UTF8.GetString(before)) + 1;
            var swap = await client.Raw.CompareAndSwapAsync(
                key, expected: before, Encoding.UTF8.GetBytes($"{runs}"), cancellationToken: stoppingToken);
            if (!swap.Swapped)
                continue;
            log.LogInformation("this sample was started {Runs} times; press Ctrl-C to stop it", runs);
            return;
        }
    }
}
