using Akka;
using Akka.Actor;
using Akka.Hosting;
using Akka.Persistence.Query;
using Akka.Streams.Dsl;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using TiKvActors.Persistence;

namespace TiKvActors.Akka.Tests;

/// <summary>A running application of Akka.Hosting.</summary>
internal sealed class Application(IHost host) : IAsyncDisposable
{
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(60);

    public ActorSystem System { get; } = host.Services.GetRequiredService<ActorSystem>();

    public TikvReadJournal Queries => System.ReadJournalFor<TikvReadJournal>(TikvReadJournal.Identifier);

    public static async Task<Application> StartAsync(Action<AkkaConfigurationBuilder> configure)
    {
        var host = new HostBuilder()
            .ConfigureServices(services =>
                services
                    .AddAkka("shop", akka => configure(akka.AddHocon("akka.loglevel = OFF", HoconAddMode.Prepend)))
                    .AddHealthChecks()
            )
            .Build();
        await host.StartAsync();
        return new Application(host);
    }

    public Entity Entity(string id, string plugin = "tikv") => new(System, id, plugin);

    public async Task<List<T>> RunAsync<T>(Source<T, NotUsed> query) =>
        [.. await query.RunWith(Sink.Seq<T>(), System).WaitAsync(Timeout)];

    public Task<List<object>> EventsAsync(Source<EventEnvelope, NotUsed> query) =>
        RunAsync(query.Select(envelope => envelope.Event));

    public async Task<List<HealthStatus>> CheckPluginsAsync()
    {
        var report = await host
            .Services.GetRequiredService<HealthCheckService>()
            .CheckHealthAsync(c => c.Tags.Contains("persistence"));
        return [.. report.Entries.Values.Select(entry => entry.Status)];
    }

    public async ValueTask DisposeAsync()
    {
        await host.StopAsync();
        host.Dispose();
    }
}
