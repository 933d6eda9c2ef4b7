using TiKvActors.Client;

namespace TiKvActors.Host.Bench;

/// <summary>Stores the raw keys that a workload reads.</summary>
internal static class RawPrefill
{
    private const int MaxBatchKeys = 2048;
    private const int MaxBatchBytes = 1 << 20;

    /// <param name="key">Returns the key of each number below <see cref="LoadOptions.Keys"/>.</param>
    /// <param name="progress">Called with the number of keys stored so far.</param>
    public static async Task RunAsync(
        IRawClient client,
        LoadOptions options,
        Func<int, byte[]> key,
        Action<int>? progress,
        CancellationToken cancellation
    )
    {
        var batchKeys = Math.Clamp(MaxBatchBytes / (options.ValueBytes + 1), 1, MaxBatchKeys);
        foreach (var numbers in Enumerable.Range(0, options.Keys).Chunk(batchKeys))
        {
            await client.BatchPutAsync(
                [.. numbers.Select(n => new RawKeyValue(key(n), NewValue()))],
                null,
                cancellation
            );
            progress?.Invoke(numbers[^1] + 1);
        }

        byte[] NewValue()
        {
            var value = new byte[options.ValueBytes];
            Random.Shared.NextBytes(value);
            return value;
        }
    }
}
