using Akka.Actor;
using Akka.Hosting;
using Akka.Persistence.Journal;
using Akka.Persistence.Query;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.DependencyInjection;
using TiKvActors.Client;
using TiKvActors.Client.Caching;
using TiKvActors.Client.Locks;
using TiKvActors.Persistence;

namespace TiKvActors.Akka.Tests;

/// <summary>Runs persistence, locks and the cache in one application.</summary>
[Collection(nameof(SharedCluster))]
public sealed class AllServicesTests(SharedCluster shared)
{
    [Fact]
    public async Task Persistence_locks_and_the_cache_share_one_client()
    {
        var builder = Microsoft.Extensions.Hosting.Host.CreateEmptyApplicationBuilder(null);
        var endpoint = shared.Cluster.ConnectionString;
        builder.Services.AddTikvClient(endpoint); // or AddTikvNode, for a node in this process
        builder.Services.AddAkka("shop", akka => akka.WithTikvPersistence());
        builder.Services.AddTikvLocks();
        builder.Services.AddTikvCache();
        var host = builder.Build();
        await host.StartAsync();
        await using var app = new Application(host);
        var system = Get<ActorSystem>();
        var locks = Get<TikvLockProvider>();
        var cache = Get<IDistributedCache>();
        var tikv = Get<ITikvClient>();
        await app.Entity("cart").PersistAsync(new Tagged("pears", ["order"]));

        // Persistent actors need no change, and a query by tag never skips an event.
        var orders = system.ReadJournalFor<TikvReadJournal>(TikvReadJournal.Identifier).CurrentEventsByTag("order");

        // This transaction commits only while the lock is held, even if the process pauses.
        await using var held = await locks.CreateLock("billing").AcquireAsync();
        await using var billing = await tikv.Transactions.BeginAsync();
        await billing.PutAsync("invoice:7", "sent");
        await held.CommitAsync(billing);

        // HybridCache and ASP.NET Core's sessions use this IDistributedCache, too.
        await cache.SetStringAsync("price:pear", "40", options: new() { SlidingExpiration = TimeSpan.FromMinutes(5) });

        Assert.Equal(["pears"], await app.EventsAsync(orders));
        Assert.Equal("sent", await tikv.Transactions.RunAsync(transaction => transaction.GetStringAsync("invoice:7")));
        Assert.Equal("40", await cache.GetStringAsync("price:pear"));

        T Get<T>()
            where T : notnull => host.Services.GetRequiredService<T>();
    }
}
