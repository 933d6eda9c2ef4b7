using Google.Protobuf;
using TiKvActors.Coprocessor.Codecs;
using TiKvActors.Coprocessor.Executors;
using TiKvActors.Coprocessor.Expressions;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Jobs;

/// <summary>
/// Executes a plan: a scan, and a list of executors, each of which takes the rows of the one before it. Compare TiKV's
/// components/tidb_query_executors/src/runner.rs.
/// </summary>
internal sealed class DagHandler : CoprocessorHandler
{
    private const int MaxExecutors = 32;

    private readonly DAGRequest _request;
    private readonly EvalContext _context;
    private readonly RowDecoder _decoder;

    /// <summary>One for each executor.</summary>
    private readonly List<RowExecutor> _stages;
    private readonly OutputExecutor _output;
    private IEnumerator<(RowExecutor RowExecutor, Datum[]? Row)>? _heldBack;

    public DagHandler(DAGRequest request, DateTimeOffset now, long nonce, RowBudget budget)
    {
        _request = request;
        _context = new EvalContext(request, budget) { StartedAt = now, Nonce = nonce };
        (_decoder, IsDescending) = request.Executors switch
        {
            { Count: > MaxExecutors } => throw UnsupportedRequestException.Malformed(
                $"the plan has more than {MaxExecutors} executors"
            ),
            [{ TblScan: { } table }, ..] => (
                (RowDecoder)new TableDecoder(table.Columns, table.PrimaryColumnIds, _context),
                table.Desc
            ),
            [{ IdxScan: { } index }, ..] => (new IndexDecoder(index.Columns, _context), index.Desc),
            _ => throw UnsupportedRequestException.Malformed("the plan does not begin with a scan"),
        };
        _stages = [new RowExecutor(_decoder.Types, _context)];
        foreach (var executor in request.Executors.Skip(1))
            _stages.Add(_stages[^1].Next = Compile(executor, _stages[^1].Types));
        budget.Keep((long)OutputExecutor.ColumnBytes * request.OutputOffsets.Count);
        _stages[^1].Next = _output = new OutputExecutor(_stages[^1].Types, request.OutputOffsets, Encoding, _context);
        if (_decoder is TableDecoder rows && _stages is [_, SelectionExecutor filter, ..])
            filter.CompleteRow = rows.DeferAllBut(ColumnsOf(request.Executors[1].Selection.Conditions));
    }

    public override bool IsDescending { get; }

    public override bool NeedsValues => _decoder.NeedsValues;

    public override int KeyBytes =>
        _request.Executors[0].TblScan is { PrimaryColumnIds: [] } ? TableDecoder.IntegerKeyBytes : 0;

    public override ulong ExpectedPairs => _request.Executors[^1].Limit?.Limit_ ?? ulong.MaxValue;

    public override long ResultRows => _output.ProducedRows;

    public override long MemoryBytes
    {
        get
        {
            var bytes = _context.Budget.KeptBytes;
            for (var stage = _stages[0]; stage is not null; stage = stage.Next)
                bytes += stage.MemoryBytes;
            return bytes;
        }
    }

    private EncodeType Encoding =>
        _request is { EncodeType: EncodeType.TypeChunk, ChunkMemoryLayout: not { Endian: Endian.BigEndian } }
            ? EncodeType.TypeChunk
            : EncodeType.TypeDefault;

    public override bool Add(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) =>
        _stages[0].Produce(_decoder.Decode(key, value));

    public override bool Drain()
    {
        _heldBack ??= _stages.SelectMany(stage => stage.Drain(), (stage, row) => (stage, row)).GetEnumerator();
        if (!_heldBack.MoveNext())
            return false;
        if (_heldBack.Current is (var executor, { } drained))
            executor.Produce(drained);
        return true;
    }

    public override void ForgetRow()
    {
        _decoder.ForgetRow();
        foreach (var stage in _stages)
            stage.ForgetRow();
    }

    public override ByteString Finish(TimeSpan elapsed)
    {
        _output.EndChunk();
        // The executors run interleaved, so they all report the time of the whole plan.
        var summaries = _stages.Select(stage => new ExecutorExecutionSummary
        {
            NumProducedRows = (ulong)stage.ProducedRows,
            NumIterations = 1,
            TimeProcessedNs = (ulong)elapsed.TotalNanoseconds,
        });
        return new SelectResponse
        {
            EncodeType = Encoding,
            Chunks = { _output.Chunks },
            Warnings = { _context.Warnings },
            WarningCount = _context.WarningCount,
            ExecutionSummaries = { _request.CollectExecutionSummaries ? summaries : [] },
        }.ToByteString();
    }

    private static IEnumerable<int> ColumnsOf(IEnumerable<Expr> expressions)
    {
        var pending = new Stack<Expr>(expressions);
        while (pending.TryPop(out var expr))
        {
            if (expr.Tp == ExprType.ColumnRef)
                yield return (int)new ByteReader(expr.Val.Memory).ReadSortable();
            if (expr.Tp != ExprType.ScalarFunc)
                continue;
            foreach (var child in expr.Children)
                pending.Push(child);
        }
    }

    private RowExecutor Compile(Executor executor, SqlType[] input)
    {
        return executor switch
        {
            { Selection: { } selection } => new SelectionExecutor(
                input,
                [.. selection.Conditions.Select(Of)],
                _context
            ),
            { Projection: { } projection } => new ProjectionExecutor([.. projection.Exprs.Select(Of)], _context),
            // A limit for each partition of a window function only saves work: TiDB applies it again.
            { Limit.PartitionBy.Count: > 0 } or { TopN.PartitionBy.Count: > 0 } => new RowExecutor(input, _context),
            // So does a limit on an index of prefixes, which must keep all rows with the last prefix: TiDB sorts them.
            { Limit.TruncateKeyExpr.Count: > 0 } => new RowExecutor(input, _context),
            { Limit: { } limit } => new LimitExecutor(input, limit.Limit_, _context),
            { TopN: { } top } => new TopNExecutor(
                input,
                top.OrderBy.Select(item => (Of(item.Expr), item.Desc)),
                top.Limit,
                _context
            ),
            { Aggregation: { } groups } => new AggregationExecutor(
                [.. groups.AggFunc.SelectMany(call => Aggregate.Compile(call, input.Length, _context))],
                [.. groups.GroupBy.Select(Of)],
                isSorted: executor.Tp == ExecType.TypeStreamAgg,
                _context
            ),
            _ => throw UnsupportedRequestException.Unsupported($"the executor {executor.Tp} in this place"),
        };

        Expression Of(Expr? expr) => Expression.Compile(expr, input.Length, _context);
    }
}
