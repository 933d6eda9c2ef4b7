using System.Runtime.CompilerServices;
using System.Text.Json.Serialization;
using Microsoft.AspNetCore.DataProtection;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using TiKvActors.Client;
using TiKvActors.Client.Caching;
using TiKvActors.Client.Locks;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>
/// Uses each part of the client, and prints what it sees. PackageTests copies this file into an application, and
/// publishes that trimmed and with Native AOT.
/// </summary>
internal static class PublishedProgram
{
    public static async Task RunAsync(string endpoint, string keyspace)
    {
        Console.WriteLine($"dynamic code: {RuntimeFeature.IsDynamicCodeSupported}");
        ParseConnectionStrings();
        await UseDefaultsAsync(endpoint, keyspace);

        var builder = Microsoft.Extensions.Hosting.Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration.AddCommandLine([$"Tikv:Endpoints={endpoint}", $"Tikv:Keyspace={keyspace}"]);
        // begin
        builder.Services.AddTikvClient(builder.Configuration.GetSection("Tikv"), options =>
            options.Serializer = new JsonTikvSerializer(ShopJson.Default)
        );
        // end
        builder.Services.AddTikvLocks().AddTikvCache().AddLogging().AddDataProtection().PersistKeysToTikv();
        var queue = new TikvQueue<Product>("delivery");
        builder.Services.AddTikvWorker<Product, Courier>(queue);
        using var host = builder.Build();
        await host.StartAsync();
        await UseServicesAsync(host.Services);
        var transactions = host.Services.GetRequiredService<ITikvClient>().Transactions;
        await UseTuplesAsync(transactions);
        await UseTablesAsync(transactions);
        await transactions.RunAsync(transaction => queue.EnqueueAsync(transaction, new("Plum", 30)));
        Console.WriteLine($"job: {await Courier.Delivered.Task.WaitAsync(TimeSpan.FromMinutes(1))}");
        await host.StopAsync();
    }

    private static void ParseConnectionStrings()
    {
        var options = TikvClientOptions.Parse("pd1,apiVersion=v1ttl,lockTtl=2m,regionsPerLoad=7,tls.caFile=ca");
        Console.WriteLine(
            $"options: {options.ApiVersion} {options.LockTtl} {options.RegionsPerLoad} {options.Tls?.CaFile}"
        );
        try
        {
            TikvClientOptions.Parse("pd1,tls.key=a");
        }
        catch (InvalidRequestException e)
        {
            Console.WriteLine(e.Message);
        }
    }

    private static async Task UseDefaultsAsync(string endpoint, string keyspace)
    {
        await using var client = new TikvClient($"{endpoint},callTimeout=30s");
        var created = await client.Admin.Keyspaces.CreateAsync(keyspace);
        Console.WriteLine($"keyspace: {created.State}");
        await client.Raw.PutAsync($"{keyspace}:1", "Ada", ttl: TimeSpan.FromHours(1));
        await client.Raw.CompareAndSwapAsync($"{keyspace}:1", expected: "Ada", "Ada Lovelace");
        await foreach (var user in client.Raw.ScanPrefixAsync($"{keyspace}:"))
            Console.WriteLine($"raw: {user.ValueString}");
        try
        {
            await client.Raw.PutObjectAsync("number", 1L);
        }
        catch (NotSupportedException e)
        {
            Console.WriteLine(e.Message);
        }
    }

    private static async Task UseServicesAsync(IServiceProvider services)
    {
        var client = services.GetRequiredService<TikvClient>();
        await client.Raw.PutObjectAsync("product:pear", new Product("Pear", Cents: 40));
        Console.WriteLine($"JSON: {await client.Raw.GetStringAsync("product:pear")}");
        Console.WriteLine($"object: {await client.Raw.GetObjectAsync<Product>("product:pear")}");

        var start = new WatchOptions { From = WatchCursor.At(await client.Admin.GetTimestampAsync()) };
        await using (var held = await services.GetRequiredService<TikvLockProvider>().CreateLock("a").AcquireAsync())
        {
            Console.WriteLine($"lock: {held.IsHeld}");
            await client.Transactions.RunAsync(async order =>
                await order.PutObjectAsync("orders", await order.GetObjectAsync<long>("orders") + 1)
            );
        }

        var change = await client.WatchAsync(KeyRange.Key("orders"), start).SelectMany(u => u.Changes).FirstAsync();
        Console.WriteLine($"watch: {change.Key} = {change.Value}");

        var cache = services.GetRequiredService<IDistributedCache>();
        await cache.SetStringAsync("price", "40", options: new() { SlidingExpiration = TimeSpan.FromMinutes(5) });
        Console.WriteLine($"cache: {await cache.GetStringAsync("price")}");

        var protector = services.GetDataProtector("cookies");
        Console.WriteLine($"key ring: {protector.Unprotect(protector.Protect("ada"))}");

        var health = await services.GetRequiredService<HealthCheckService>().CheckHealthAsync();
        Console.WriteLine($"health: {health.Status}");
    }

    private static async Task UseTablesAsync(ITransactionClient transactions)
    {
        var before = new TikvTable<Product, string>("product", product => product.Name);
        await transactions.RunAsync(transaction => before.InsertAsync(transaction, new Product("Fig", Cents: 90)));
        var after = new TikvTable<Offer, string>("product", offer => offer.Title);
        after
            .Migration(1)
            .Rename("name", "title")
            .Add("day", _ => DayOfWeek.Friday)
            .Convert<int, long>("cents", n => n);
        var byPrice = after.UniqueIndex("price", offer => (offer.Day, Descending.Of(offer.Cents)));
        await after.MigrateAsync(transactions);
        await byPrice.BuildAsync(transactions);
        Console.WriteLine($"table: {await byPrice.GetAsync(transactions, (DayOfWeek.Friday, new(90)))}");
    }

    private static async Task UseTuplesAsync(ITransactionClient transactions)
    {
        var shifts = new TupleKey("shift");
        var key = shifts.Append(DayOfWeek.Thursday, new DateOnly(2030, 1, 31));
        await transactions.RunAsync(transaction => transaction.PutAsync(key, "no JSON"));
        try
        {
            await transactions.ScanObjectsAsync<Product>(shifts).CountAsync();
        }
        catch (UnreadableValueException e)
        {
            var unreadable = TupleKey.FromBytes(e.Key);
            Console.WriteLine($"unreadable: {unreadable.Get<DayOfWeek>(1)} {unreadable.Get<DateOnly>(2):O}");
        }

        var deleted = await transactions.RunAsync(transaction => transaction.DeletePrefixAsync(shifts));
        Console.WriteLine($"deleted: {deleted}, left: {await transactions.ScanPrefixAsync(shifts).CountAsync()}");
    }
}

internal sealed record Product(string Name, int Cents);

internal sealed record Offer(string Title, long Cents, DayOfWeek Day);

internal sealed class Courier : IJobHandler<Product>
{
    public static TaskCompletionSource<Product> Delivered { get; } =
        new(TaskCreationOptions.RunContinuationsAsynchronously);

    public async Task HandleAsync(TikvJob<Product> job, CancellationToken cancellationToken)
    {
        await job.CompleteAsync(_ => Task.CompletedTask, options: null, cancellationToken);
        Delivered.SetResult(job.Value);
    }
}

[JsonSerializable(typeof(Offer))]
// begin
[JsonSerializable(typeof(Product))]
[JsonSerializable(typeof(long))]
internal sealed partial class ShopJson : JsonSerializerContext;
// end
