using System.Buffers;
using System.IO.Hashing;
using Google.Protobuf;
using TiKvActors.Coprocessor.Codecs;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Jobs;

/// <summary>
/// Collects what <c>ANALYZE TABLE</c> builds its histograms from: a sample of the rows, and the nulls, sizes and
/// distinct values of each column and of the columns of each index. Compare TiKV's
/// src/coprocessor/statistics/analyze.rs.
/// </summary>
internal sealed class AnalyzeTableHandler : CoprocessorHandler
{
    private const int ColumnStatsBytes = 512;
    private const int MaxCollatedBytes = 64 << 10;

    private readonly AnalyzeColumnsReq _request;
    private readonly Random _random;
    private readonly TableDecoder _decoder;
    private readonly EvalContext _context;
    private readonly ColumnStats[] _columnStats;

    /// <summary>The sampled rows. If their number is limited, those with the greatest random weights stay.</summary>
    private readonly PriorityQueue<RowSample, long> _samples = new();

    // The current row as datums, and the place and hash of each.
    private readonly ArrayBufferWriter<byte> _encoded = new();
    private readonly (int Start, int Length, ulong Hash)[] _columns;
    private long _rows;
    private long _sampleBytes;

    public AnalyzeTableHandler(AnalyzeColumnsReq request, Random random, RowBudget budget)
    {
        budget.Keep((long)ColumnStatsBytes * (request.ColumnsInfo.Count + request.ColumnGroups.Count));
        _context = new EvalContext(new DAGRequest(), budget);
        _request = request;
        _random = random;
        _decoder = new TableDecoder(request.ColumnsInfo, request.PrimaryColumnIds, _context);
        _columns = new (int, int, ulong)[request.ColumnsInfo.Count];
        var groups = _columns
            .Select((_, i) => new long[] { i })
            .Concat(request.ColumnGroups.Select(group => group.ColumnOffsets.ToArray()));
        _columnStats = [.. groups.Select(group => new ColumnStats(group, new FmSketchBuilder(request.SketchSize)))];
        if (_columnStats.SelectMany(stats => stats.Columns).Any(column => column < 0 || column >= _columns.Length))
            throw UnsupportedRequestException.Malformed("an index has a column that is not scanned");
    }

    public override long MemoryBytes =>
        _context.Budget.KeptBytes
        + _sampleBytes
        + _encoded.Capacity
        + _columnStats.Sum(stats => stats.Distinct.MemoryBytes);

    public override bool Add(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value)
    {
        var row = _decoder.Decode(key, value);
        _rows++;
        Encode(row);
        foreach (var stats in _columnStats)
            Count(stats, row);
        var weight = _random.NextInt64();
        if (_request.SampleSize <= 0 ? weight < _request.SampleRate * long.MaxValue : MakeRoomFor(weight))
        {
            var sample = new RowSample { Weight = weight };
            sample.Row.AddRange(
                _columns.Select(column => ByteString.CopyFrom(_encoded.WrittenSpan.Slice(column.Start, column.Length)))
            );
            _samples.Enqueue(sample, weight);
            _sampleBytes += SizeOf(sample);
        }

        return true;
    }

    public override void ForgetRow() => _decoder.ForgetRow();

    public override ByteString Finish(TimeSpan elapsed) =>
        new AnalyzeColumnsResp
        {
            RowCollector = new RowSampleCollector
            {
                Count = _rows,
                Samples = { _samples.UnorderedItems.Select(item => item.Element) },
                NullCounts = { _columnStats.Select(stats => stats.Nulls) },
                TotalSize = { _columnStats.Select(stats => stats.Bytes) },
                FmSketch = { _columnStats.Select(stats => stats.Distinct.ToMessage()) },
            },
        }.ToByteString();

    private static long SizeOf(RowSample sample) => 128 + sample.Row.Sum(column => 64 + 2L * column.Length);

    /// <summary>Applies the collation only to a prefix, because a sort key can be five times as long.</summary>
    private static ulong HashOf(ReadOnlySpan<byte> text, Collation collation) =>
        text.Length <= MaxCollatedBytes
            ? XxHash3.HashToUInt64(collation.KeyOf(text))
            : XxHash3.HashToUInt64(text[MaxCollatedBytes..], seed: (long)HashOf(text[..MaxCollatedBytes], collation));

    private void Encode(Datum[] row)
    {
        _encoded.ResetWrittenCount();
        for (var i = 0; i < row.Length; i++)
        {
            var type = _decoder.Types[i];
            var start = _encoded.WrittenCount;
            // The value is copied twice, and its sort key is usually twice as long.
            _context.Allocate(4L * row[i].Size);
            _context.Spend(row[i].Size);
            DatumCodec.Write(_encoded, row[i], type, _context);
            var datum = _encoded.WrittenSpan[start..];
            // Without its collation, strings that differ only in case count as distinct. That is good enough for an
            // estimate.
            var hash =
                row[i].Kind == DatumKind.String && Collation.Find(type.CollationId) is { } rules
                    ? HashOf(row[i].Bytes, rules)
                    : XxHash3.HashToUInt64(datum);
            _columns[i] = (start, datum.Length, hash);
        }
    }

    private void Count(ColumnStats stats, Datum[] row)
    {
        if (stats.Columns is [var only] && row[only].IsNull)
        {
            stats.Nulls++;
            return;
        }

        var hash = 0ul;
        foreach (var column in stats.Columns)
        {
            hash = ulong.RotateLeft(hash, 29) + _columns[column].Hash;
            // The tag doesn't count.
            stats.Bytes += _columns[column].Length - 1;
        }

        stats.Distinct.Add(hash);
    }

    private bool MakeRoomFor(long weight)
    {
        if (_samples.Count == _request.SampleSize && _samples.Peek().Weight < weight)
            _sampleBytes -= SizeOf(_samples.Dequeue());
        return _samples.Count < _request.SampleSize;
    }

    private sealed record ColumnStats(long[] Columns, FmSketchBuilder Distinct)
    {
        public long Nulls { get; set; }

        public long Bytes { get; set; }
    }
}
