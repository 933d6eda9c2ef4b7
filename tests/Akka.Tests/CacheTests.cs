using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.Caching.Hybrid;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using TiKvActors.Client;
using TiKvActors.Client.Caching;

namespace TiKvActors.Akka.Tests;

[Collection(nameof(SharedCluster))]
public sealed class CacheTests(SharedCluster shared)
{
    private static readonly DistributedCacheEntryOptions _sliding = new()
    {
        SlidingExpiration = TimeSpan.FromMinutes(10),
    };

    private readonly TikvCache _cache = new(shared.Cluster.Client);

    /// <summary>Options with a clock that is so far ahead that a read must rewrite a new entry.</summary>
    private readonly TikvCacheOptions _ahead = new() { TimeProvider = new ClockAhead() };

    [Fact]
    public async Task Two_servers_share_sessions_and_the_entries_of_HybridCache()
    {
        await using var first = await StartServerAsync(AppContext.BaseDirectory);
        await using var second = await StartServerAsync(Path.Combine(Checkout.Root, "docs"));
        using var browser = new HttpClient();
        foreach (var (visit, server) in new[] { first, second, first, second }.Index())
            Assert.Equal($"{visit + 1}", await browser.GetStringAsync(server.Urls.Single()));
        Assert.Contains("<key ", await shared.Cluster.Client.Raw.GetStringAsync("data-protection/keys"));
        await first.Services.GetRequiredService<HybridCache>().SetAsync("price", 40);
        Assert.Equal(
            40,
            await second
                .Services.GetRequiredService<HybridCache>()
                .GetOrCreateAsync("price", _ => ValueTask.FromResult(0))
        );
    }

    [Fact]
    public async Task Concurrent_refreshes_never_bring_an_older_value_back()
    {
        var reader = new TikvCache(shared.Cluster.Client, _ahead);
        for (var n = 0; n < 100; n++)
        {
            var readers = Task.WhenAll(Enumerable.Range(0, 8).Select(_ => reader.RefreshAsync("hot")));
            await _cache.SetStringAsync("hot", $"{n}", _sliding);
            await readers;
            Assert.Equal($"{n}", await _cache.GetStringAsync("hot"));
        }

        Assert.InRange(
            (await shared.Cluster.Client.Raw.GetTtlAsync("cache/hot"))!.Value.Remaining!.Value.TotalMinutes,
            10,
            12
        );
    }

    [Fact]
    public async Task Largest_entry_can_be_refreshed_over_the_network()
    {
        await using var client = new TikvClient(shared.Cluster.ConnectionString);
        await new TikvCache(client).SetAsync("large", new byte[(8 << 20) - 100], _sliding);
        Assert.Equal((8 << 20) - 100, (await new TikvCache(client, _ahead).GetAsync("large"))!.Length);
    }

    private async Task<WebApplication> StartServerAsync(string contentRoot)
    {
        var builder = WebApplication.CreateSlimBuilder(["--urls", "http://127.0.0.1:0", "--contentRoot", contentRoot]);
        builder.Logging.ClearProviders();
        var endpoint = shared.Cluster.ConnectionString;
        // begin
        builder.Services.AddTikvClient(endpoint).AddTikvCache(cache => cache.KeyPrefix = "shop-cache/");
        builder.Services.AddDataProtection().PersistKeysToTikv();
        builder.Services.AddSession();
        builder.Services.AddHybridCache();
        // end
        var app = builder.Build();
        app.UseSession();
        app.MapGet("/", async (HttpContext http, CancellationToken aborted) =>
        {
            http.Session.SetInt32("visits", (http.Session.GetInt32("visits") ?? 0) + 1);
            await http.Session.CommitAsync(aborted);
            return http.Session.GetInt32("visits");
        });
        await app.StartAsync();
        return app;
    }

    private sealed class ClockAhead : TimeProvider
    {
        public override DateTimeOffset GetUtcNow() => base.GetUtcNow().AddMinutes(5);
    }
}
