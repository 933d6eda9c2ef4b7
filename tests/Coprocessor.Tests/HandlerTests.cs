using Google.Protobuf;
using TiKvActors.Coprocessor.Expressions;
using TiKvActors.Coprocessor.Jobs;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Coprocessor.Tests;

/// <summary>Tests what the recorded queries don't reach: limits, statistics, checksums and the blacklist.</summary>
public sealed class HandlerTests
{
    private static readonly Expr _text = new()
    {
        Tp = ExprType.String,
        Val = ByteString.CopyFromUtf8("1"),
        FieldType = new() { Tp = (int)ColumnType.VarChar },
    };

    [Fact]
    public void Unknown_function_is_refused_by_its_name() =>
        Assert.Contains(
            "Tan",
            Assert.Throws<UnsupportedRequestException>(() => Filter(ScalarFuncSig.Tan, depth: 1)).Message
        );

    [Fact]
    public void Deepest_plan_fits_into_a_small_stack_and_a_deeper_one_is_refused()
    {
        Exception? failure = null;
        var thread = new Thread(
            () => failure = Record.Exception(() => Filter(ScalarFuncSig.Concat, CoprocessorHandler.MaxDepth - 5)),
            1 << 20
        );
        thread.Start();
        thread.Join();

        Assert.Null(failure);
        Assert.Contains(
            "levels deep",
            Assert
                .Throws<UnsupportedRequestException>(() => Filter(ScalarFuncSig.Concat, CoprocessorHandler.MaxDepth))
                .Message
        );
    }

    [Fact]
    public void String_that_doubles_in_each_step_is_refused() =>
        Assert.Contains(
            "too much memory",
            Assert.Throws<UnsupportedRequestException>(() => Filter(ScalarFuncSig.HexStrArg, depth: 60)).Message
        );

    [Fact]
    public void Float_that_has_overflowed_is_printed_as_in_TiDB() =>
        Assert.Equal(
            ["+Inf", "-Inf"],
            new[] { 1e300, -1e300 }.Select(real =>
                Casts.ToText(real, new(ColumnType.Float), new EvalContext(new())).ToString()
            )
        );

    [Fact]
    public void Decimal_constant_keeps_the_zero_before_its_point()
    {
        var type = new FieldType { Tp = (int)ColumnType.Decimal, Decimal = 1 };
        var half = new Expr
        {
            Tp = ExprType.MysqlDecimal,
            Val = ByteString.CopyFrom(1, 1, 0x85),
            FieldType = type,
        };
        var number = Expression.Compile(half, columns: 0, new EvalContext(new DAGRequest())).Evaluate([]).Decimal;
        Assert.Equal(("0.5", 1), (number.ToString(), number.Width));
    }

    [Fact]
    public void Index_statistics_have_even_buckets_and_the_most_frequent_value()
    {
        var values = Enumerable.Range(0, 100).SelectMany(value => Enumerable.Repeat((byte)value, value == 42 ? 9 : 1));
        var request = new AnalyzeReq
        {
            IdxReq = new()
            {
                NumColumns = 1,
                BucketSize = 4,
                TopNSize = 1,
                SketchSize = 1000,
            },
        };
        var result = AnalyzeIndexResp.Parser.ParseFrom(
            Run(CoprocessorHandler.AnalyzeType, request, values.Select(v => Pair([.. new byte[19], 9, v], [])))
        );

        Assert.Equal((100, 100), (result.Hist.Ndv, result.Collector.FmSketch.Hashset.Count));
        Assert.Equal(
            [(0, 31, 32), (32, 58, 67), (59, 90, 99), (91, 99, 108)],
            result.Hist.Buckets.Select(b => ((int)b.LowerBound[1], (int)b.UpperBound[1], (int)b.Count))
        );
        Assert.Equal([(42, 9)], result.Cms.TopN.Select(top => ((int)top.Data[1], (int)top.Count)));
    }

    [Theory]
    [InlineData(100, 0.0)]
    [InlineData(0, 0.01)]
    public void Table_statistics_sample_all_parts_and_estimate_the_distinct_values(int size, double rate)
    {
        var columns = new AnalyzeColumnsReq
        {
            SampleSize = size,
            SampleRate = rate,
            SketchSize = 1000,
        };
        columns.ColumnsInfo.Add([
            new() { Tp = (int)ColumnType.Int, PkHandle = true },
            new() { Tp = (int)ColumnType.Int, ColumnId = 2 },
        ]);
        var rows = Enumerable.Range(0, 10_000).Select(id => Pair([.. new byte[17], (byte)(id >> 8), (byte)id], [0]));
        var request = new AnalyzeReq { Tp = AnalyzeType.TypeFullSampling, ColReq = columns };
        var result = AnalyzeColumnsResp
            .Parser.ParseFrom(Run(CoprocessorHandler.AnalyzeType, request, rows))
            .RowCollector;

        Assert.Equal([0, 10_000], result.NullCounts);
        Assert.InRange(result.Samples.Count, 75, 125);
        Assert.InRange(result.Samples.Average(sample => sample.Row[0][7] << 8), 4000, 6000);
        Assert.InRange((int)(result.FmSketch[0].Mask + 1) * result.FmSketch[0].Hashset.Count, 9000, 11_000);
    }

    [Fact]
    public void Checksum_of_a_copy_is_that_of_the_original_keys()
    {
        var rule = new ChecksumRewriteRule
        {
            OldPrefix = ByteString.CopyFromUtf8("12"),
            NewPrefix = ByteString.CopyFromUtf8("new"),
        };
        var result = ChecksumResponse.Parser.ParseFrom(
            Run(CoprocessorHandler.ChecksumType, new ChecksumRequest { Rule = rule }, [Pair("new34"u8, "56789"u8)])
        );

        // The check value of CRC-64/XZ.
        Assert.Equal(
            new RangeChecksum(0x995DC9BBDF1939FA, 1, 9),
            new(result.Checksum, result.TotalKvs, result.TotalBytes)
        );
    }

    private static ByteString Filter(ScalarFuncSig function, int depth)
    {
        var condition = Enumerable
            .Range(0, depth)
            .Aggregate(_text, (inner, _) => new Expr
                {
                    Tp = ExprType.ScalarFunc,
                    Sig = function,
                    FieldType = _text.FieldType,
                    Children = { inner },
                });
        Executor[] executors = [new() { TblScan = new() }, new() { Selection = new() { Conditions = { condition } } }];
        return Run(CoprocessorHandler.DagType, new DAGRequest { Executors = { executors } }, [Pair(new byte[19], [0])]);
    }

    private static ByteString Run(long type, IMessage request, IEnumerable<byte[]> pairs) =>
        new RecordedRequest("", request.ToByteArray(), [.. pairs], []).Run(type);

    private static byte[] Pair(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value) =>
        new KvPair { Key = ByteString.CopyFrom(key), Value = ByteString.CopyFrom(value) }.ToByteArray();
}
