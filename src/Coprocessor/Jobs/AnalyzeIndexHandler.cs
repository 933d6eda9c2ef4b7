using System.IO.Hashing;
using Google.Protobuf;
using TiKvActors.Coprocessor.Codecs;
using TiKvActors.Coprocessor.Tipb;

namespace TiKvActors.Coprocessor.Jobs;

/// <summary>
/// Builds the histogram and the most frequent values of an index. TiDB asks for this if it can't derive them from the
/// table's rows, as for an index on an expression or a prefix. Compare TiKV's src/coprocessor/statistics/analyze.rs.
/// </summary>
internal sealed class AnalyzeIndexHandler(AnalyzeIndexReq request) : CoprocessorHandler
{
    private readonly FmSketchBuilder _distinct = new(request.SketchSize);
    private readonly PriorityQueue<ByteString, long> _frequent = new();

    /// <summary>The count of each bucket includes those before it. The last one ends with the current value.</summary>
    private List<Bucket> _buckets = [];
    private long _rowsPerBucket = 1;
    private long _rows;
    private int _longestValue;

    public override bool NeedsValues => false;

    public override long MemoryBytes =>
        _distinct.MemoryBytes + (2L * _buckets.Count + _frequent.Count) * (128 + _longestValue);

    private bool IsLastBucketFull => _rows - (_buckets is [.., var previous, _] ? previous.Count : 0) >= _rowsPerBucket;

    public override bool Add(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value)
    {
        var columns = IndexDecoder.ColumnsOf(key, request.NumColumns).Span;
        if (_rows == 0 || !columns.SequenceEqual(_buckets[^1].UpperBound.Span))
            BeginValue(ByteString.CopyFrom(columns));
        _buckets[^1].Count = ++_rows;
        _buckets[^1].Repeats++;
        return true;
    }

    public override ByteString Finish(TimeSpan elapsed)
    {
        EndValue();
        var frequent = _frequent.UnorderedItems.Select(item => new CMSketchTopN
        {
            Data = item.Element,
            Count = (ulong)item.Priority,
        });
        return new AnalyzeIndexResp
        {
            Hist = new Histogram { Ndv = _buckets.Sum(bucket => bucket.Ndv), Buckets = { _buckets } },
            Cms = new CMSketch { TopN = { frequent } },
            Collector = new SampleCollector { Count = _rows, FmSketch = _distinct.ToMessage() },
        }.ToByteString();
    }

    private void BeginValue(ByteString value)
    {
        EndValue();
        _distinct.Add(XxHash3.HashToUInt64(value.Span));
        _longestValue = Math.Max(_longestValue, value.Length);
        while (IsLastBucketFull && _buckets.Count >= request.BucketSize)
        {
            _rowsPerBucket *= 2;
            _buckets =
            [
                .. _buckets
                    .Chunk(2)
                    .Select(two => new Bucket(two[^1]) { LowerBound = two[0].LowerBound, Ndv = two.Sum(b => b.Ndv) }),
            ];
        }

        if (_rows == 0 || IsLastBucketFull)
            _buckets.Add(new Bucket { LowerBound = value });
        var last = _buckets[^1];
        last.UpperBound = value;
        last.Repeats = 0;
        last.Ndv++;
    }

    private void EndValue()
    {
        if (_buckets is not [.., var last])
            return;
        _frequent.Enqueue(last.UpperBound, last.Repeats);
        if (_frequent.Count > request.TopNSize)
            _frequent.Dequeue();
    }
}
