using TiKvActors.Coprocessor.Expressions;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Executors;

/// <summary>
/// Keeps the first N rows in sort order. NULL comes before all values, and equal rows stay in the order of the scan.
/// </summary>
internal sealed class TopNExecutor : RowExecutor
{
    private readonly (Evaluator Evaluate, Comparison<Datum> Order, bool IsDescending)[] _order;
    private readonly ulong _limit;
    private readonly Datum[] _key;

    /// <summary>The kept rows, the last one on top.</summary>
    private readonly PriorityQueue<Datum[], (Datum[] Key, long Arrival)> _rows;
    private long _arrivals;

    public TopNExecutor(
        SqlType[] types,
        IEnumerable<(Expression By, bool IsDescending)> order,
        ulong limit,
        EvalContext context
    )
        : base(types, context)
    {
        _order =
        [
            .. order.Select(item => (item.By.As(item.By.Type.Kind, context), OrderOf(item.By.Type), item.IsDescending)),
        ];
        _limit = limit;
        _key = new Datum[_order.Length];
        _rows = new(
            Comparer<(Datum[] Key, long Arrival)>.Create(
                (a, b) =>
                {
                    var keys = Compare(b.Key, a.Key);
                    return keys != 0 ? keys : b.Arrival.CompareTo(a.Arrival);
                }
            )
        );
    }

    public override bool Add(Datum[] row)
    {
        for (var i = 0; i < _key.Length; i++)
            _key[i] = _order[i].Evaluate(row);
        if ((ulong)_rows.Count == _limit)
        {
            if (!_rows.TryPeek(out _, out var last) || Compare(_key, last.Key) >= 0)
                return _limit > 0;
            MemoryBytes -= SizeOf(_rows.Dequeue()) + SizeOf(last.Key);
        }

        MemoryBytes += SizeOf(row) + SizeOf(_key);
        _rows.Enqueue(Detach(row), (Detach(_key), _arrivals++));
        return true;
    }

    public override IEnumerable<Datum[]?> Drain()
    {
        var sorted = new Stack<Datum[]>(_rows.Count);
        while (_rows.TryDequeue(out var last, out _))
        {
            sorted.Push(last);
            yield return null;
        }

        foreach (var row in sorted)
            yield return row;
    }

    public override void ForgetRow() => Array.Clear(_key);

    // TiDB and MySQL round computed floats to single precision before they sort them. TiKV doesn't.
    private Comparison<Datum> OrderOf(SqlType type) =>
        type.Code == ColumnType.Float
            ? (a, b) => ((float)a.Real).CompareTo((float)b.Real)
            : Datum.OrderOf(type.Kind, type.CollationId, EvalContext);

    private int Compare(Datum[] a, Datum[] b)
    {
        EvalContext.Spend(a.Length);
        for (var i = 0; i < a.Length; i++)
        {
            var order = a[i].IsNull || b[i].IsNull ? b[i].IsNull.CompareTo(a[i].IsNull) : _order[i].Order(a[i], b[i]);
            if (order != 0)
                return _order[i].IsDescending ? -order : order;
        }

        return 0;
    }
}
