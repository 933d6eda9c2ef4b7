using TiKvActors.Client;
using TiKvActors.Host.Bench;

namespace TiKvActors.Benchmarks.Clusters;

/// <summary>A load of <c>tkv measure overload</c>.</summary>
/// <param name="Clients">The number of clients that saturate the cluster.</param>
/// <param name="PrepareAsync">Stores the keys that the load reads, and returns its operation.</param>
internal sealed record OverloadKind(
    string Id,
    string Title,
    int Clients,
    int Keys,
    int ValueBytes,
    Func<TikvClient, CancellationToken, Task<LoadGenerator.Operation>> PrepareAsync
)
{
    public static IReadOnlyList<OverloadKind> All { get; } =
    [
        new("small", "puts of 100 B", Clients: 256, Keys: 100_000, ValueBytes: 100, PreparePutsAsync),
        new("large", "puts of 4 MB", Clients: 4, Keys: 64, ValueBytes: 4_000_000, PreparePutsAsync),
        new("hot", "increments of one key", Clients: 16, Keys: 1, TxnWorkload.CounterBytes, PrepareIncrementsAsync),
        new("scan", "scans of 10,000 keys", Clients: 8, Keys: 1, ValueBytes: 0, PrepareScansAsync),
    ];

    private static Task<LoadGenerator.Operation> PreparePutsAsync(TikvClient client, CancellationToken cancellation) =>
        Task.FromResult<LoadGenerator.Operation>((key, value, token) => client.Raw.PutAsync(key, value, null, token));

    private static Task<LoadGenerator.Operation> PrepareIncrementsAsync(
        TikvClient client,
        CancellationToken cancellation
    )
    {
        var load = new TxnWorkload(client.Transactions, writes: 1, pessimistic: true, increments: true, apart: false);
        return Task.FromResult<LoadGenerator.Operation>(load.RunAsync);
    }

    private static async Task<LoadGenerator.Operation> PrepareScansAsync(
        TikvClient client,
        CancellationToken cancellation
    )
    {
        var load = new ScanWorkload(client.Transactions, keys: 10_000);
        await load.PrefillAsync(valueBytes: 100, _ => { }, cancellation);
        return load.RunAsync;
    }
}
