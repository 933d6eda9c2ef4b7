using System.Text;
using TiKvActors.Client;

namespace TiKvActors.Host.Tests;

/// <summary>The example of docs/start/getting-started.md. ReadmeTests runs it, and compares the marked text with the page.</summary>
internal static class ReadmeExample
{
    public static async Task RunAsync(string endpoint, TextWriter console)
    {
        // begin
        await using var client = await TikvClient.ConnectAsync(endpoint);
        await client.Raw.PutAsync("user:1"u8.ToArray(), "Ada"u8.ToArray());
        await client.Raw.PutAsync("user:2"u8.ToArray(), "Grace"u8.ToArray(), ttl: TimeSpan.FromHours(1));
        var name = await client.Raw.GetAsync("user:1"u8.ToArray());
        await foreach (var (key, value) in client.Raw.ScanAsync("user:"u8.ToArray(), "user;"u8.ToArray()))
            console.WriteLine($"{Encoding.UTF8.GetString(key)} = {Encoding.UTF8.GetString(value)}");
        var swap = await client.Raw.CompareAndSwapAsync("user:1"u8.ToArray(), expected: name, "Ada Lovelace"u8.ToArray());
        console.WriteLine(swap.Swapped);
        // end
    }
}
