using TiKvActors.Client;

namespace TiKvActors.Host.Bench;

/// <summary>Scans all keys of a workload repeatedly, each time at a new timestamp.</summary>
internal sealed class ScanWorkload(ITransactionClient client, int keys)
{
    /// <summary>The largest number of keys that an async commit can have.</summary>
    private const int KeysOfTransaction = 256;

    private const int ParallelTransactions = 8;

    private static readonly ScanOptions _keysOnly = new() { KeysOnly = true };

    /// <summary>Stores random values, unless all keys exist already.</summary>
    /// <param name="progress">Called with the number of keys stored so far, by one thread at a time.</param>
    public async Task PrefillAsync(int valueBytes, Action<int> progress, CancellationToken cancellation)
    {
        if (await CountAsync(_keysOnly, cancellation) == keys)
            return;
        var stored = 0;
        var gate = new Lock();
        await Parallel.ForEachAsync(
            Enumerable.Range(0, (keys + KeysOfTransaction - 1) / KeysOfTransaction),
            new ParallelOptions { MaxDegreeOfParallelism = ParallelTransactions, CancellationToken = cancellation },
            async (part, token) =>
            {
                var first = part * KeysOfTransaction;
                var end = Math.Min(keys, (part + 1) * KeysOfTransaction);
                await client.RunAsync(transaction => PutAsync(transaction, first, end, valueBytes, token), null, token);
                lock (gate)
                    progress(stored += end - first);
            }
        );
    }

    public async Task RunAsync(byte[] key, byte[] value, CancellationToken cancellation)
    {
        var found = await CountAsync(null, cancellation);
        if (found != keys)
            throw new InvalidOperationException($"a scan found {found} of {keys} keys");
    }

    private static async Task PutAsync(
        ITransaction transaction,
        int first,
        int end,
        int valueBytes,
        CancellationToken cancellation
    )
    {
        for (var i = first; i < end; i++)
        {
            var value = new byte[valueBytes];
            Random.Shared.NextBytes(value);
            await transaction.PutAsync(LoadGenerator.Key(i), value, cancellation);
        }
    }

    private async Task<int> CountAsync(ScanOptions? options, CancellationToken cancellation)
    {
        using var snapshot = await client.SnapshotAsync(cancellation);
        var count = 0;
        await foreach (
            var _ in snapshot.ScanAsync(LoadGenerator.FirstKey, LoadGenerator.Key(keys), options, cancellation)
        )
            count++;
        return count;
    }
}
