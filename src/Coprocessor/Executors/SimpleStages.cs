using TiKvActors.Coprocessor.Expressions;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Executors;

/// <summary>Forwards the rows that meet all conditions.</summary>
internal sealed class SelectionExecutor(SqlType[] types, Expression[] conditions, EvalContext context)
    : RowExecutor(types, context)
{
    /// <summary>Reads the columns that the conditions don't need; null if rows arrive complete.</summary>
    public Action? CompleteRow { get; set; }

    public override bool Add(Datum[] row)
    {
        foreach (var condition in conditions)
        {
            if (!ControlFlow.IsTrue(condition.Evaluate(row), EvalContext))
                return true;
        }

        CompleteRow?.Invoke();
        return Produce(row);
    }
}

/// <summary>Computes new columns from each row.</summary>
internal sealed class ProjectionExecutor(Expression[] columns, EvalContext context)
    : RowExecutor([.. columns.Select(column => column.Type)], context)
{
    private readonly Evaluator[] _columns = [.. columns.Select(column => column.As(column.Type.Kind, context))];
    private readonly Datum[] _row = new Datum[columns.Length];

    public override bool Add(Datum[] row)
    {
        for (var i = 0; i < _row.Length; i++)
            _row[i] = _columns[i](row);
        return Produce(_row);
    }

    public override void ForgetRow() => Array.Clear(_row);
}

/// <summary>Forwards the first rows.</summary>
internal sealed class LimitExecutor(SqlType[] types, ulong limit, EvalContext context) : RowExecutor(types, context)
{
    public override bool Add(Datum[] row) => (ulong)ProducedRows < limit && Produce(row) && (ulong)ProducedRows < limit;
}
