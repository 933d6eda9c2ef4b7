using TiKvActors.Client;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>The examples of docs/coding/dotnet.md. ReadmeTests runs them.</summary>
internal static class TutorialExample
{
    private sealed record Product(string Name, int Cents);

    public static async Task RunAsync(ITikvClient client, TextWriter console)
    {
        // begin
        await client.Raw.PutAsync("greeting", "hello"u8, ttl: TimeSpan.FromMinutes(5));
        byte[]? bytes = await client.Raw.GetAsync("greeting");
        string? text = await client.Raw.GetStringAsync("greeting");

        await client.Raw.PutObjectAsync("product:pear", new Product("Pear", Cents: 40));
        await client.Raw.PutObjectAsync("product:fig", new Product("Fig", Cents: 90));
        await foreach (var (key, product) in client.Raw.ScanObjectsAsync<Product>("product:"))
            console.WriteLine($"{key} costs {product!.Cents}");
        // end
        Assert.Equal((5, "hello"), (bytes!.Length, text));
        // begin
        var number = await client.Transactions.RunAsync(async order =>
        {
            var next = await order.GetObjectAsync<long>("orders") + 1;
            await order.PutObjectAsync("orders", next);
            await order.InsertObjectAsync($"order:{next:D8}", new Product("Fig", Cents: 90));
            return next;
        });

        using var snapshot = await client.Transactions.SnapshotAsync();
        console.WriteLine($"order {number} of {await snapshot.CountAsync(KeyRange.Prefix("order:"))}");
        // end
    }
}
