using System.Numerics;

namespace TiKvActors.Storage.Data;

/// <summary>
/// The result of a size scan, which reads all rows of a key range and compares them with the size of its SST files.
/// </summary>
internal sealed record SizeScanResult
{
    /// <summary>A size scan is out of date when one in so many of its live bytes may be gone.</summary>
    public const int Parts = 8;

    /// <summary>True if the rows could not be read, so that nothing is known.</summary>
    public bool IsFailed { get; init; }

    /// <summary>The size of the rows, without those that a compaction drops.</summary>
    public RangeSize Live { get; init; }

    /// <summary>The bytes that the range takes in SST files.</summary>
    public long FileBytes { get; init; }

    /// <summary>
    /// The estimated bytes that a compaction would free. The error is about a block in either direction, so the number
    /// can be negative. Sums over many small ranges are right.
    /// </summary>
    public long GarbageBytes { get; init; }

    /// <summary>The fewest rows that make up one of the <see cref="Parts"/> of the live bytes.</summary>
    public long RowsOfPart { get; init; }

    /// <summary>
    /// When the first live row expires, in Unix milliseconds; <see cref="long.MaxValue"/> if none does.
    /// </summary>
    public long FirstExpiry { get; init; } = long.MaxValue;

    /// <summary>
    /// When one of the <see cref="Parts"/> of the live bytes has expired, or else the last row that expires.
    /// </summary>
    public long PartExpiry { get; init; } = long.MaxValue;

    /// <summary>
    /// RocksDB's sequence number after the size scan. Snapshots from before it may keep the garbage on the disk.
    /// </summary>
    public ulong Sequence { get; init; }
}

/// <summary>Counts live rows by their size and by their expiry.</summary>
internal sealed class LiveRowHistogram
{
    /// <summary>Expiries are rounded up to this many milliseconds, so that there are few of them.</summary>
    private const long ExpiryStep = 4_000;

    /// <summary>The rows by the binary logarithm of their size.</summary>
    private readonly RangeSize[] _bySize = new RangeSize[32];
    private readonly Dictionary<long, long> _bytesByExpiry = [];

    public RangeSize Size { get; private set; }

    public void Add(int bytes, long validUntil)
    {
        Size += new RangeSize(bytes, 1);
        _bySize[BitOperations.Log2((uint)bytes)] += new RangeSize(bytes, 1);
        if (validUntil >= long.MaxValue - ExpiryStep)
            return;
        var expiry = ((validUntil / ExpiryStep) + 1) * ExpiryStep;
        _bytesByExpiry[expiry] = _bytesByExpiry.GetValueOrDefault(expiry) + bytes;
    }

    public SizeScanResult ToScanResult() =>
        new()
        {
            Live = Size,
            RowsOfPart = FewestRowsOf(Size.Bytes / SizeScanResult.Parts),
            FirstExpiry = ExpiryOf(0),
            PartExpiry = ExpiryOf(Size.Bytes / SizeScanResult.Parts),
        };

    private long FewestRowsOf(long bytes)
    {
        long rows = 0;
        foreach (var size in Enumerable.Reverse(_bySize).Where(size => size.Bytes > 0))
        {
            if (size.Bytes >= bytes)
                return rows + (long)Math.Ceiling((double)bytes * size.Rows / size.Bytes);
            rows += size.Rows;
            bytes -= size.Bytes;
        }

        return rows;
    }

    private long ExpiryOf(long bytes)
    {
        var last = long.MaxValue;
        foreach (var (expiry, expiring) in _bytesByExpiry.OrderBy(e => e.Key))
        {
            last = expiry;
            bytes -= expiring;
            if (bytes <= 0)
                break;
        }

        return last;
    }
}
