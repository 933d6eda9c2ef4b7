using System.Globalization;
using System.Text.RegularExpressions;
using RocksDbSharp;
using TiKvActors.Storage.Engines;

namespace TiKvActors.Storage.Data;

/// <summary>Estimates of the size of data, which don't read all of it.</summary>
internal sealed partial class DataEngine
{
    private const int SampledRows = 1024;
    private const int SampledBytes = 1 << 20;

    /// <summary>What RocksDB adds to each row: the prefix of data keys, the sequence number, and lengths.</summary>
    private const int RowOverheadBytes = 10;

    private readonly Lock _expansionGate = new();
    private readonly Dictionary<ColumnFamily, (long FileBytes, double Factor)> _expansions = [];

    /// <summary>
    /// Estimates the size of the rows in [start, end). An empty end means no upper bound. A small range is counted
    /// exactly. For a larger one, the number of rows follows from the size of its first rows. The part that is in
    /// memory is sampled, and can be off by half.
    /// </summary>
    public RangeSize EstimateSize(ReadOnlySpan<byte> start, ReadOnlySpan<byte> end)
    {
        var size = new RangeSize();
        using var snapshot = NewSnapshot();
        foreach (var family in ColumnFamilies.OfData)
            size += EstimateSize(snapshot, family, start, end);
        return size;
    }

    private RangeSize EstimateSize(
        DataSnapshot snapshot,
        ColumnFamily family,
        ReadOnlySpan<byte> start,
        ReadOnlySpan<byte> end
    )
    {
        var sample = new RangeSize();
        using (var cursor = snapshot.OpenCursor(family, start, end, fillCache: false))
        {
            cursor.SeekToFirst();
            while (sample is { Rows: < SampledRows, Bytes: < SampledBytes } && cursor.Valid)
            {
                sample += new RangeSize(cursor.Key.Length + cursor.Value.Length, 1);
                cursor.Next();
            }
            if (!cursor.Valid)
                return sample;
        }

        var handle = Handle(family);
        var from = Keys.Data(family, start);
        var to = Keys.DataRangeEnd(family, end);
        var bytes =
            _db.ApproximateSize(handle, from, to, SizeApproximationFlags.IncludeFiles) * ExpansionOf(family)
            + _db.ApproximateSize(handle, from, to, SizeApproximationFlags.IncludeMemtable);
        var rowBytes = (double)sample.Bytes / sample.Rows;
        var rows = Math.Max(sample.Rows, bytes / (rowBytes + RowOverheadBytes));
        return new RangeSize((long)(rows * rowBytes), (long)rows);
    }

    /// <summary>
    /// Returns by how much rows grow when they are read from the SST files, on average. RocksDB has to look at all
    /// files for that, so the result is kept until their size has doubled or halved.
    /// </summary>
    internal double ExpansionOf(ColumnFamily family)
    {
        var fileBytes = Files.TableBytesOf(Handle(family));
        lock (_expansionGate)
        {
            if (
                _expansions.TryGetValue(family, out var known)
                && fileBytes < 2 * known.FileBytes
                && 2 * fileBytes > known.FileBytes
            )
                return known.Factor;
        }

        var properties = GetProperty("rocksdb.aggregated-table-properties", family) ?? "";
        var raw = Read("raw key size") + Read("raw value size");
        // The size of a range includes its share of filters and indexes, which is large if the rows compress well.
        var stored = Read("data block size") + Read("filter block size") + Read("index block size[^=]*");
        var factor = raw > 0 && stored > 0 ? raw / stored : 1;
        lock (_expansionGate)
            _expansions[family] = (fileBytes, factor);
        return factor;

        double Read(string name) =>
            Regex.Match(properties, $"(?:^|; ){name}=([0-9]+)") is { Success: true } match
                ? double.Parse(match.Groups[1].Value, CultureInfo.InvariantCulture)
                : 0;
    }
}
