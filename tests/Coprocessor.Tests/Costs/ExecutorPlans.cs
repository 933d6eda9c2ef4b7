using Google.Protobuf;
using TiKvActors.Coprocessor.Codecs;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using static TiKvActors.Coprocessor.Tests.Costs.Plans;

namespace TiKvActors.Coprocessor.Tests.Costs;

/// <summary>Generates plans for the executors, the decoders, statistics and checksums.</summary>
internal static class ExecutorPlans
{
    /// <summary>The bytes of input that a row, a column or an expression stands for.</summary>
    private const int ItemBytes = 64;

    private static readonly ExprType[] _aggregates = [ExprType.Count, ExprType.Avg, ExprType.Max, ExprType.First];

    /// <summary>Each takes rows of strings, and the positions of the columns that it uses.</summary>
    private static readonly Dictionary<string, Func<Datum[][], int[], GeneratedPlan>> _executors = new()
    {
        ["selection"] = (rows, used) => Scan(rows, new Executor { Selection = new() { Conditions = { Refer(used) } } }),
        ["projection"] = (rows, used) => Scan(rows, Project(Refer(used).Select(Upper))),
        ["limit"] = (rows, _) => Scan(rows, new Executor { Limit = new() { Limit_ = ulong.MaxValue } }),
        ["top N"] = (rows, used) => Scan(rows, Sort(used, limit: rows.Length / 2 + 1)),
        ["hash aggregation"] = (rows, used) => Scan(rows, Group(ExecType.TypeAggregation, used)),
        ["stream aggregation"] = (rows, used) => Scan(rows, Group(ExecType.TypeStreamAgg, used)),
        ["aggregates"] = (rows, used) => Scan(rows, Aggregate(used)),
        ["datums"] = (rows, used) => Output(Scan(rows), used, EncodeType.TypeDefault),
        ["chunks"] = (rows, used) => Output(Scan(rows), used, EncodeType.TypeChunk),
        ["index scan"] = (rows, _) => ScanIndex(rows),
        ["table statistics"] = AnalyzeTable,
        ["index statistics"] = (rows, _) => AnalyzeIndex(rows),
        ["checksum"] = (rows, used) => Checksum(rows, prefixBytes: used.Length),
    };

    public static IEnumerable<PlanDimension> Generate()
    {
        foreach (var (name, plan) in _executors)
        {
            yield return Of($"{name}, many rows", n => plan(Many<Datum[]>(n, i => [Colliding(i)]), [0]));
            yield return Of($"{name}, many columns", n => plan([Many(n, Colliding)], Many(n, i => i)));
            yield return Of($"{name}, long values", n => plan(
                    [
                        [Long(n)],
                        [Long(n)],
                    ],
                    [0]
                ));
            yield return Of($"{name}, many uses", n => plan(
                    [
                        ["1"],
                    ],
                    new int[n]
                ));
            yield return Of($"{name}, many uses of a long value", n => plan(
                    [
                        [Long(n)],
                    ],
                    new int[n]
                ));
            yield return Of($"{name}, many rows after a long value", n => plan(
                    [
                        [Long(n)],
                        .. Many<Datum[]>(n, _ => ["1"]),
                    ],
                    [0]
                ));
        }

        yield return Of("nested calls on a long value", n => Scan(
                [
                    [Long(n)],
                ],
                Project(Nest(Math.Min(n / 32, 400)))
            ));
        yield return Of("columns of format 2", WideRow);
        yield return Of("columns of a clustered key", WideKey);
        yield return Of("many uses of a long member of a set", LongMember);
    }

    private static PlanDimension Of(string name, Func<int, GeneratedPlan> withItems) =>
        new(name, bytes => withItems(bytes / ItemBytes), LargeSize: Tier.Count(usual: 128 << 10, full: 512 << 10));

    private static Datum Long(int items) => "1" + new string(' ', items * ItemBytes);

    /// <summary>Returns distinct strings for which <see cref="ByteString"/> has the same hash code.</summary>
    private static Datum Colliding(int number) =>
        "1" + string.Concat(Many(20, bit => (number >> bit & 1) == 0 ? "Aa" : "BB"));

    private static IEnumerable<Expr> Refer(int[] columns) => columns.Select(index => Column(index));

    private static Expr Upper(Expr text) => Call(ScalarFuncSig.UpperUtf8, DatumKind.String, text);

    private static Expr Nest(int depth) => depth == 0 ? Column(0) : Upper(Nest(depth - 1));

    private static Executor Sort(int[] columns, int limit)
    {
        var order = Refer(columns).Select(column => new ByItem { Expr = column });
        return new()
        {
            TopN = new() { Limit = (ulong)limit, OrderBy = { order } },
        };
    }

    private static Executor Group(ExecType type, int[] columns) =>
        new()
        {
            Tp = type,
            Aggregation = new() { GroupBy = { Refer(columns) } },
        };

    private static Executor Aggregate(int[] columns)
    {
        var calls = Refer(columns)
            .SelectMany(
                _ => _aggregates,
                (column, function) =>
                    new Expr
                    {
                        Tp = function,
                        FieldType = TypeOf(DatumKind.Real),
                        Children = { column },
                    }
            );
        return new() { Aggregation = new() { AggFunc = { calls } } };
    }

    private static GeneratedPlan Output(GeneratedPlan plan, int[] columns, EncodeType encoding) =>
        plan.With(request => request.EncodeType = encoding)
            .With(request => request.OutputOffsets.Add(columns.Select(index => (uint)index)));

    private static (byte[], byte[]) IndexEntryOf(Datum[] row) => ([.. new byte[19], .. Encode(row)], []);

    private static GeneratedPlan ScanIndex(Datum[][] rows)
    {
        var scan = new Executor { IdxScan = new() { Columns = { ColumnsOf(rows[0]) } } };
        return new(new DAGRequest { Executors = { scan } }, Array.ConvertAll(rows, IndexEntryOf));
    }

    private static GeneratedPlan AnalyzeTable(Datum[][] rows, int[] indexed)
    {
        var request = new AnalyzeColumnsReq { SampleSize = rows.Length, SketchSize = rows.Length / 2 };
        request.ColumnsInfo.Add(ColumnsOf(rows[0]));
        request.ColumnGroups.Add(indexed.Select(index => new AnalyzeColumnGroup { ColumnOffsets = { index } }));
        return new(
            new AnalyzeReq { Tp = AnalyzeType.TypeFullSampling, ColReq = request },
            Array.ConvertAll(rows, PairOf)
        );
    }

    private static GeneratedPlan AnalyzeIndex(Datum[][] rows)
    {
        var request = new AnalyzeIndexReq
        {
            NumColumns = rows[0].Length,
            BucketSize = rows.Length / 4,
            TopNSize = rows.Length,
        };
        return new(new AnalyzeReq { IdxReq = request }, Array.ConvertAll(rows, IndexEntryOf));
    }

    private static GeneratedPlan Checksum(Datum[][] rows, int prefixBytes)
    {
        var rule = new ChecksumRewriteRule { OldPrefix = ByteString.CopyFrom(new byte[prefixBytes]) };
        return new(new ChecksumRequest { Rule = rule }, Array.ConvertAll(rows, PairOf));
    }

    /// <summary>Scans a large row whose columns are all NULL.</summary>
    private static GeneratedPlan WideRow(int columns)
    {
        var ids = Enumerable.Range(0, columns).SelectMany(BitConverter.GetBytes);
        byte[] row = [RowV2.Marker, 1, 0, 0, .. BitConverter.GetBytes((ushort)columns), .. ids];
        return Scan([new Datum[columns]]) with { Pairs = [([], row)] };
    }

    private static GeneratedPlan WideKey(int columns)
    {
        var plan = Scan([new Datum[columns]]) with { Pairs = [(new byte[11 + columns], [])] };
        return plan.With(request => request.Executors[0].TblScan.PrimaryColumnIds.Add(Many(columns, id => (long)id)));
    }

    private static GeneratedPlan LongMember(int uses)
    {
        var set = new ColumnInfo { Tp = (int)ColumnType.Set, Elems = { Long(uses).ToString() } };
        var plan = Scan([
                [1L],
            ])
            .With(request => request.Executors[0].TblScan.Columns[0] = set);
        return Output(plan, new int[uses], EncodeType.TypeChunk);
    }
}
