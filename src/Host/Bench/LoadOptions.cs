namespace TiKvActors.Host.Bench;

/// <summary>
/// The settings of a workload. Keys are <c>bench</c> and ten digits. Values are random bytes, which don't compress.
/// </summary>
internal sealed record LoadOptions
{
    public required string Workload { get; init; }

    public required int Clients { get; init; }

    public required TimeSpan Warmup { get; init; }

    public required TimeSpan Duration { get; init; }

    public required int Keys { get; init; }

    public required int ValueBytes { get; init; }

    /// <summary>The target operations per second in an open loop; null for a closed loop.</summary>
    public int? Rate { get; init; }

    /// <summary>How many items one operation reads or writes; the throughput counts items.</summary>
    public int Batch { get; init; } = 1;

    /// <summary>
    /// True if the frequency of a key is about inversely proportional to its number (Zipf's law). Otherwise all keys
    /// are equally frequent.
    /// </summary>
    public bool IsZipfian { get; init; }

    /// <summary>Returns the number of a random key, from 0 to <see cref="Keys"/> - 1.</summary>
    public int NextKey(Random random) =>
        IsZipfian ? (int)Math.Min(Keys, Math.Pow(Keys + 1.0, random.NextDouble())) - 1 : random.Next(Keys);
}
