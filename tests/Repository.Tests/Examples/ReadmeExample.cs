using TiKvActors.Client;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>The example of docs/start/getting-started.md. ReadmeTests runs it.</summary>
internal static class ReadmeExample
{
    public static async Task RunAsync(string endpoint, TextWriter console)
    {
        // begin
        await using var client = new TikvClient(endpoint);
        await client.Raw.PutAsync("user:1", "Ada");
        await client.Raw.PutAsync("user:2", "Grace", ttl: TimeSpan.FromHours(1));
        await foreach (var user in client.Raw.ScanPrefixAsync("user:"))
            console.WriteLine($"{user.KeyString} = {user.ValueString}");
        var swap = await client.Raw.CompareAndSwapAsync("user:1", expected: "Ada", "Ada Lovelace");
        console.WriteLine(swap.Swapped);
        // end
    }
}
