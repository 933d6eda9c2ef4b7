using TiKvActors.Protocol;

namespace TiKvActors.Client;

/// <summary>The options of a scan.</summary>
public sealed record ScanOptions
{
    /// <summary>The maximum number of pairs to return. Null: no limit.</summary>
    public int? Limit { get; init; }

    /// <summary>Scans from the end of the range to its start.</summary>
    public bool Reverse { get; init; }

    /// <summary>Returns the keys without their values.</summary>
    public bool KeysOnly { get; init; }

    /// <exception cref="InvalidRequestException">
    /// The range is inverted, a bound too long, or the limit not positive.
    /// </exception>
    internal void Check(ReadOnlySpan<byte> start, ReadOnlySpan<byte> end)
    {
        var error = RequestLimits.CheckRange(start, end)
            ?? (Limit is <= 0 ? $"scan limit {Limit}: a limit is at least 1 (leave it out to scan everything)" : null);
        if (error is not null)
            throw new InvalidRequestException(error);
    }
}
