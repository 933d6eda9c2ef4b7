using TiKvActors.Client;

namespace TiKvActors.Host.Tests;

/// <summary>Tests that real stores refuse large responses as the client expects.</summary>
[Collection<SharedPlayground>]
public sealed class BoundedReadTests(SharedPlayground cluster)
{
    [Fact]
    public async Task Large_values_after_small_ones_are_read_a_few_at_a_time()
    {
        var (_, client) = await cluster.CreateKeyspaceAsync();
        int[] sizes = [.. Enumerable.Repeat(10, 20), .. Enumerable.Repeat(5_000_000, 3), 10];
        TikvBytes[] keys = [.. sizes.Select((_, i) => (TikvBytes)$"k{i:D2}")];
        foreach (var (key, size) in keys.Zip(sizes))
            await client.Transactions.RunAsync(transaction => transaction.PutAsync(key, new byte[size]));

        var read = new List<int>();
        while (read.Count < keys.Length)
        {
            var values = await client.Transactions.BatchGetFirstAsync(keys[read.Count..], default);
            Assert.InRange(values.Sum(value => value!.Length), 10, 5_000_000);
            read.AddRange(values.Select(value => value!.Length));
        }

        Assert.Equal(sizes, read);
        Assert.Equal(
            sizes,
            await client.Transactions.ScanAsync(KeyRange.All).Select(p => p.Value.Length).ToListAsync()
        );
    }
}
