using System.Collections.Concurrent;
using TiKvActors.Client;

namespace TiKvActors.Host.Bench;

/// <summary>Adds to counters, or takes numbers from sequences. Each key of the workload is one of them.</summary>
/// <param name="maxBlockSize">That of the sequences.</param>
internal sealed class CounterWorkload(ITransactionClient client, int maxBlockSize)
{
    private readonly ConcurrentDictionary<TikvBytes, TikvSequence> _sequences = new();

    /// <summary>Can be used as a <see cref="LoadGenerator.Operation"/>.</summary>
    public Task AddAsync(byte[] key, byte[] value, CancellationToken cancellation) =>
        client.RunAsync(t => t.AddToCounterAsync(KeyOf("counter", key), 1, cancellation), null, cancellation);

    /// <summary>Can be used as a <see cref="LoadGenerator.Operation"/>.</summary>
    public Task NextAsync(byte[] key, byte[] value, CancellationToken cancellation) =>
        _sequences.GetOrAdd(KeyOf("sequence", key), own => new(client, own, maxBlockSize)).NextAsync(cancellation);

    /// <summary>Returns a key outside those of the other workloads, whose values are no numbers.</summary>
    private static TupleKey KeyOf(string kind, byte[] key) => new("bench", kind, key);
}
