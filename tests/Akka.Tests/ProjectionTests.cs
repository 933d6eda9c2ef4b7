using Akka.Hosting;
using Akka.Persistence.Journal;
using Akka.Persistence.Query;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using TiKvActors.Client;
using TiKvActors.Persistence;
using TiKvActors.Persistence.Projections;

namespace TiKvActors.Akka.Tests;

[Collection(nameof(SharedCluster))]
public sealed class ProjectionTests(SharedCluster shared)
{
    private readonly TikvPersistenceOptions _journal = shared.NewJournal();
    private readonly Model _model = new($"{Guid.NewGuid()}");

    [Fact]
    public async Task Another_instance_continues_and_any_can_rebuild()
    {
        var (first, _) = await StartAsync();
        await first.Entity("a").PersistAsync(Red("a"), "untagged", Red("b"));
        await TextIsAsync("ab");
        var (second, services) = await StartAsync();
        await using var disposal = second;
        await first.DisposeAsync();
        await second.Entity("b").PersistAsync(Red("c"));
        await TextIsAsync("abc");

        _model.Apply = (_, text) => Task.FromResult(text.ToUpperInvariant());
        var projection = services.GetRequiredKeyedService<TikvProjection>(_model.Name);
        await projection.RebuildAsync();
        await TextIsAsync("ABC");
        Assert.Equal(new ProjectionStatus(0, null), await projection.GetStatusAsync());
    }

    [Fact]
    public async Task Rebuild_is_refused_while_an_instance_with_other_code_would_run_it()
    {
        var (old, _) = await StartAsync();
        await old.Entity("a").PersistAsync(Red("a"), new Tagged("b", ["blue"]));
        await TextIsAsync("a");
        var (upgraded, services) = await StartAsync(tag: "blue");
        await using var disposal = upgraded;
        var projection = services.GetRequiredKeyedService<TikvProjection>(_model.Name);

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => projection.RebuildAsync());

        Assert.Contains("(tag red, build ", refusal.Message);
        await old.DisposeAsync();
        await projection.RebuildAsync();
        await TextIsAsync("b");
    }

    [Theory]
    [InlineData("throw", "poison")]
    [InlineData("commit", "the handler must not commit")]
    [InlineData("roll back", "the handler must not commit")]
    [InlineData("hang", "The operation has timed out")]
    public async Task Failing_event_stops_the_projection_visibly_until_it_can_be_applied(string fault, string error)
    {
        var (app, services) = await StartAsync();
        await using var disposal = app;
        var unnoticedHangs = 0;
        _model.Apply = async (transaction, text) =>
        {
            if (text != "c")
                return text;
            if (fault == "hang" && (await CheckAsync()).Status == HealthStatus.Healthy)
                unnoticedHangs++;
            if (fault == "throw")
                throw new IOException("poison");
            if (fault == "roll back")
                transaction.RollBack();
            else
                await (fault == "commit" ? transaction.CommitAsync() : new TaskCompletionSource().Task);
            return text;
        };
        if (fault == "hang")
            services.GetRequiredKeyedService<ProjectionRunner>(_model.Name).EventTimeout = TimeSpan.FromSeconds(2);
        await app.Entity("a").PersistAsync(Red("a"), Red("b"), Red("c"), Red("d"));

        await Eventually.TrueAsync(async () => (await CheckAsync()).Status == HealthStatus.Degraded, "it has stopped");
        var health = await CheckAsync();
        Assert.StartsWith($"stopped: event 3 of a cannot be applied: {error}", health.Description);
        Assert.Equal(2L, health.Data["lag"]);
        Assert.InRange(unnoticedHangs, 0, 1);
        await TextIsAsync("ab");

        _model.Apply = (_, text) => Task.FromResult(text);
        await TextIsAsync("abcd");
        Assert.Equal(HealthStatus.Healthy, (await CheckAsync()).Status);

        async Task<HealthReportEntry> CheckAsync() =>
            (await services.GetRequiredService<HealthCheckService>().CheckHealthAsync()).Entries[
                $"tikv-projection-{_model.Name}"
            ];
    }

    [Fact]
    public async Task Deposed_instance_cannot_write()
    {
        var services = new ServiceCollection().AddSingleton(_model).AddScoped<Handler>().BuildServiceProvider();
        var store = new ProjectionStore(_model.Name, shared.Cluster.Client, services, typeof(Handler));
        var stale = await store.ReadAsync(default);
        await store.RequestRebuildAsync(default);
        await Assert.ThrowsAsync<ProjectionMovedException>(() =>
            store.HandleAsync(stale, (_, _) => Task.FromResult(stale with { Offset = 1 }), default)
        );
    }

    private static Tagged Red(string text) => new(text, ["red"]);

    private Task TextIsAsync(string expected) =>
        Eventually.TrueAsync(
            async () => await shared.Cluster.Client.Transactions.GetStringAsync(_model.Name) == expected,
            $"the read model is {expected}"
        );

    private async Task<(Application, IServiceProvider)> StartAsync(string tag = "red")
    {
        var host = new HostBuilder()
            .ConfigureServices(services =>
                services
                    .AddSingleton(_model)
                    .AddTikvProjection<Handler>(_model.Name, tag)
                    .AddTikvClient(shared.Cluster.ConnectionString)
                    .AddAkka("shop", akka => akka.WithTikvPersistence(_journal))
            )
            .Build();
        await host.StartAsync();
        return (new Application(host), host.Services);
    }

    /// <summary>One key, to which each event appends its text.</summary>
    private sealed record Model(string Name)
    {
        public Func<ITransaction, string, Task<string>> Apply { get; set; } = (_, text) => Task.FromResult(text);
    }

    private sealed class Handler(Model model) : IProjectionHandler
    {
        public async Task HandleAsync(ITransaction transaction, EventEnvelope envelope, CancellationToken token)
        {
            var old = await transaction.GetStringAsync(model.Name, token);
            var text = await model.Apply(transaction, (string)envelope.Event);
            await transaction.PutAsync(model.Name, old + text, token);
        }

        public async Task<int> ClearAsync(ITransaction transaction, CancellationToken token)
        {
            if (await transaction.GetStringAsync(model.Name, token) is not [_, .. var rest])
                return 0;
            await transaction.PutAsync(model.Name, rest, token);
            return 1;
        }
    }
}
