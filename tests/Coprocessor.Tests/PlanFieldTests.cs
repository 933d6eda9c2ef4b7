using Google.Protobuf;
using TiKvActors.Coprocessor.Jobs;
using TiKvActors.Coprocessor.Tests.Costs;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Coprocessor.Tests;

/// <summary>Tests plans with fields that the generated classes lack. A field is given in hexadecimal.</summary>
public sealed class PlanFieldTests
{
    private static readonly Datum[][] _rows =
    [
        ["abc"],
        ["abc"],
        ["abc"],
        ["abd"],
    ];

    [Fact]
    public void Limit_over_a_prefix_index_keeps_the_rows_that_share_the_last_prefix()
    {
        var limit = With(new Limit { Limit_ = 1 }, Nested(4, Plans.Column(0)));

        Assert.InRange(CountRows(Plan(new Executor { Limit = limit })), 3ul, 4ul);
    }

    [Theory]
    [InlineData("scan", "7A020801", "TableScan.skip_scan")]
    [InlineData("scan", "980601", "field 99 of TableScan")]
    [InlineData("scan", "1A0101", "field 3 of TableScan")]
    [InlineData("column", "B00101", "ColumnInfo.array")]
    [InlineData("executor", "C80102", "Executor.parent_idx")]
    [InlineData("executor", "C201020800", "Executor.index_lookup")]
    [InlineData("expression", "9D0600000001", "field 99 of Expr")]
    [InlineData("request", "A201020801", "DAGRequest.intermediate_output_channels")]
    [InlineData("request", "9A060100", "field 99 of DAGRequest")]
    public void Field_that_could_change_the_result_is_refused(string place, string field, string name) =>
        Assert.Contains(
            name,
            Assert.Throws<UnsupportedRequestException>(() => CountRows(PlanWith(place, field))).Message
        );

    [Theory]
    [InlineData("scan", "08 2A 40 01 48 01 60 05")]
    [InlineData("scan", "980600 9A0600 9D0600000000")]
    [InlineData("column", "B00100")]
    [InlineData("executor", "520161 880108 900140")]
    [InlineData("expression", "4802")]
    [InlineData("request", "3001")]
    public void Harmless_field_or_a_zero_is_ignored(string place, string field) =>
        Assert.Equal(4ul, CountRows(PlanWith(place, field)));

    [Theory]
    [InlineData(CoprocessorHandler.AnalyzeType, "0805 3203 980601", "AnalyzeColumnsReq")]
    [InlineData(CoprocessorHandler.ChecksumType, "980601", "ChecksumRequest")]
    public void Unknown_field_of_another_job_is_refused(long type, string plan, string message) =>
        Assert.Contains(
            $"field 99 of {message}",
            Assert
                .Throws<UnsupportedRequestException>(() => new RecordedRequest("", Hex(plan), [], []).Run(type))
                .Message
        );

    private static DAGRequest PlanWith(string place, string field)
    {
        var plan = Plan(Plans.Project(Add("expression", Plans.Column(0))));
        var scan = plan.Executors[0];
        scan.TblScan.Columns[0] = Add("column", scan.TblScan.Columns[0]);
        scan.TblScan = Add("scan", scan.TblScan);
        plan.Executors[0] = Add("executor", scan);
        return Add("request", plan);

        T Add<T>(string name, T message)
            where T : IMessage<T> => name == place ? With(message, Hex(field)) : message;
    }

    private static DAGRequest Plan(Executor step) =>
        new()
        {
            CollectExecutionSummaries = true,
            Executors =
            {
                new Executor { TblScan = new() { Columns = { Plans.ColumnsOf(_rows[0]) } } },
                step,
            },
        };

    private static ulong CountRows(DAGRequest plan)
    {
        var pairs = _rows
            .Select(Plans.PairOf)
            .Select(pair => new KvPair
            {
                Key = ByteString.CopyFrom(pair.Key),
                Value = ByteString.CopyFrom(pair.Value),
            });
        var request = new RecordedRequest("", plan.ToByteArray(), [.. pairs.Select(pair => pair.ToByteArray())], []);
        return SelectResponse
            .Parser.ParseFrom(request.Run(CoprocessorHandler.DagType))
            .ExecutionSummaries[^1]
            .NumProducedRows;
    }

    private static T With<T>(T message, byte[] fields)
        where T : IMessage<T>
    {
        message.MergeFrom(fields);
        return message;
    }

    private static byte[] Nested(int number, IMessage message) =>
        [(byte)(number << 3 | 2), (byte)message.CalculateSize(), .. message.ToByteArray()];

    private static byte[] Hex(string text) => Convert.FromHexString(text.Replace(" ", ""));
}
