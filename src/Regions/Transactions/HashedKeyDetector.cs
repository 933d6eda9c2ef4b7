using System.Numerics;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Regions.Transactions;

/// <summary>
/// Detects a client without a keyspace whose keys begin with a hash, long before one of them has a prefix that API mode
/// v2 reserves. A quarter of all hashes begin with a byte that no UTF-8 text begins with, whereas a program with fixed
/// prefixes uses few of those bytes. Thread-safe.
/// </summary>
internal sealed class HashedKeyDetector
{
    public const string Warning =
        "a client without a keyspace writes keys that seem to begin with a hash, and API mode v2 refuses one such key "
        + @"in 32,768, because it reserves the prefixes r\x00 and x\x00. While there is little data, "
        + "give the client a keyspace or a key prefix, or move it to a cluster that was created with --api v1";

    private const byte FirstContinuationByte = 0x80;
    private const byte LastContinuationByte = 0xBF;
    private const int MinDistinctBytes = 4;

    /// <summary>A bit for each of UTF-8's continuation bytes that a key has begun with.</summary>
    private ulong _seen;

    public bool HasDetected => IsEnough(Volatile.Read(ref _seen));

    /// <summary>Looks at a request in a cluster of API mode v2.</summary>
    /// <returns>True for the one request that completes the evidence.</returns>
    public bool Observe(PrewriteRequest request)
    {
        if (request.Context?.ApiVersion != APIVersion.V1)
            return false;
        var found = 0ul;
        foreach (var mutation in request.Mutations)
        {
            if (mutation.Key.Span is [>= FirstContinuationByte and <= LastContinuationByte, ..])
                found |= 1ul << (mutation.Key[0] - FirstContinuationByte);
        }

        if (found == 0)
            return false;
        var before = Interlocked.Or(ref _seen, found);
        return !IsEnough(before) && IsEnough(before | found);
    }

    private static bool IsEnough(ulong seen) => BitOperations.PopCount(seen) >= MinDistinctBytes;
}
