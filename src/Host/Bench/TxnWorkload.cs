using System.Buffers.Binary;
using System.Globalization;
using System.Text;
using TiKvActors.Client;

namespace TiKvActors.Host.Bench;

/// <summary>
/// Runs transactions that each write the same number of keys: with random values, or with the previous value plus one.
/// </summary>
/// <param name="apart">
/// Whether each key of a transaction has its own range, so that regions can be split between them.
/// </param>
internal sealed class TxnWorkload(ITransactionClient client, int writes, bool pessimistic, bool increments, bool apart)
{
    /// <summary>The length of a value that is incremented.</summary>
    public const int CounterBytes = sizeof(long);

    private long _committed;

    /// <summary>The number of random keys that each transaction reads before it writes, sequentially.</summary>
    public int Reads { get; init; }

    /// <summary>The number of keys among which the reads choose.</summary>
    public int Keys { get; init; }

    /// <summary>Null: the client's level.</summary>
    public TransactionIsolation? Isolation { get; init; }

    private TransactionOptions Options => field ??= new() { Pessimistic = pessimistic, Isolation = Isolation };

    /// <summary>The number of writes in transactions that are known to be committed.</summary>
    public long Writes => Volatile.Read(ref _committed) * writes;

    /// <summary>Runs one transaction. Can be used as a <see cref="LoadGenerator.Operation"/>.</summary>
    public async Task RunAsync(byte[] key, byte[] value, CancellationToken cancellation)
    {
        await client.RunAsync(
            async transaction =>
            {
                for (var i = 0; i < Reads; i++)
                    await transaction.GetAsync(LoadGenerator.Key(Random.Shared.Next(Keys)), cancellation);
                for (var i = 0; i < writes; i++)
                {
                    var written = key;
                    if (i > 0)
                        written = apart ? DistantKey(key, i) : AdjacentKey(key, i);
                    // The keys that are read stay as they were stored, so reads cause no conflicts.
                    if (Reads > 0)
                        written = [.. LoadGenerator.EndKey, .. written];
                    if (increments)
                        IncrementCounter(value, await transaction.LockAsync(written, null, cancellation));
                    await transaction.PutAsync(written, value, cancellation);
                }
            },
            Options,
            cancellation
        );
        Interlocked.Increment(ref _committed);
    }

    /// <summary>
    /// Returns the sum of all values that workloads can have written. Compare two sums: earlier workloads may have left
    /// values behind.
    /// </summary>
    public async Task<long> SumAsync(CancellationToken cancellation)
    {
        using var snapshot = await client.SnapshotAsync(cancellation);
        var sum = 0L;
        await foreach (
            var (_, value) in snapshot.ScanAsync(LoadGenerator.FirstKey, LoadGenerator.EndKey, null, cancellation)
        )
            sum = unchecked(sum + Counter(value));
        return sum;
    }

    private static byte[] AdjacentKey(byte[] key, int number)
    {
        var behind = new byte[key.Length + sizeof(int)];
        key.CopyTo(behind, 0);
        BinaryPrimitives.WriteInt32BigEndian(behind.AsSpan(key.Length), number);
        return behind;
    }

    /// <summary>
    /// Returns a key that sorts behind all keys of smaller numbers. The workload's own keys have the number 0.
    /// </summary>
    private static byte[] DistantKey(byte[] key, int number) =>
        [
            .. LoadGenerator.FirstKey,
            .. Encoding.ASCII.GetBytes("x" + number.ToString("D6", CultureInfo.InvariantCulture)),
            .. key.AsSpan(LoadGenerator.FirstKey.Length),
        ];

    private static void IncrementCounter(byte[] value, byte[]? before) =>
        BinaryPrimitives.WriteInt64BigEndian(value, unchecked((before is null ? 0 : Counter(before)) + 1));

    private static long Counter(byte[] value) =>
        value.Length < CounterBytes ? 0 : BinaryPrimitives.ReadInt64BigEndian(value);
}
