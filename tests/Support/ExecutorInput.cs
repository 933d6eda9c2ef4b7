using TiKvActors.Coprocessor.Codecs;
using TiKvActors.Coprocessor.Expressions;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Support;

/// <summary>A row that would reach an executor of a plan if no row were filtered out.</summary>
internal sealed class ExecutorInput(Executor executor, Datum[] row, EvalContext context)
{
    public IEnumerable<Expr> Conditions => executor.Selection?.Conditions ?? [];

    public Expr[] Expressions =>
        [
            .. Conditions,
            .. executor.Projection?.Exprs ?? [],
            .. executor.TopN?.OrderBy.Select(item => item.Expr) ?? [],
            .. executor.Aggregation?.AggFunc ?? [],
            .. executor.Aggregation?.GroupBy ?? [],
        ];

    /// <summary>Returns the inputs up to the first aggregation. Each is valid until the next one is read.</summary>
    public static IEnumerable<ExecutorInput> AllOf(RecordedRequest request)
    {
        var plan = DAGRequest.Parser.ParseFrom(request.Plan);
        var context = new EvalContext(plan) { StartedAt = RecordedRequest.Now };
        var scan = plan.Executors[0];
        RowDecoder decoder = scan.TblScan is { } table
            ? new TableDecoder(table.Columns, table.PrimaryColumnIds, context)
            : new IndexDecoder(scan.IdxScan.Columns, context);
        foreach (var pair in request.Pairs.Select(pair => KvPair.Parser.ParseFrom(pair)))
        {
            var row = decoder.Decode(pair.Key.Memory, pair.Value.Memory);
            foreach (var executor in plan.Executors)
            {
                var input = new ExecutorInput(executor, row, context);
                yield return input;
                if (executor.Aggregation is not null)
                    break;
                if (executor.Projection is { } projection)
                    row = [.. projection.Exprs.Select(input.ValueOf)];
            }
        }
    }

    /// <returns>NULL if the expression fails.</returns>
    public Datum ValueOf(Expr expr) => Evaluate(expr).Value;

    /// <param name="isCondition">True to convert the value to 1 or 0, which can fail, too.</param>
    public (Datum Value, string? Error) Evaluate(Expr expr, bool isCondition = false)
    {
        try
        {
            context.Budget.BeginRow(0);
            var value = Expression.Compile(expr, row.Length, context).Evaluate(row);
            if (isCondition)
                value = ControlFlow.IsTrue(value, context) ? 1L : 0L;
            return (value, null);
        }
        catch (SqlException e)
        {
            return (Datum.Null, e.Message);
        }
    }
}
