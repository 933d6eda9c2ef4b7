using TiKvActors.Coprocessor.Expressions;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Executors;

/// <summary>The state of one aggregate function for one group.</summary>
internal struct Accumulator
{
    public long Count;

    /// <summary>The sum of the integers, which is much cheaper to keep than a decimal.</summary>
    public Int128 Integers;

    public Datum Value;
}

/// <summary>An aggregate function. Its result is partial: TiDB combines the results of all regions and pages.</summary>
internal sealed class Aggregate
{
    private readonly ExprType _function;
    private readonly SqlType _argumentType;
    private readonly Evaluator _argument;
    private readonly Comparison<Datum>? _order;
    private readonly EvalContext _context;

    private Aggregate(ExprType function, SqlType type, Expression argument, EvalContext context)
    {
        _function = function;
        Type = type;
        _argumentType = argument.Type;
        _context = context;
        _argument = argument.As(
            function == ExprType.Sum && argument.Constant is not null ? type.Kind : argument.Type.Kind,
            context
        );
        if (function is ExprType.Min or ExprType.Max)
            _order = OrderOf(argument.Type);
    }

    public SqlType Type { get; }

    /// <summary>Returns the function or, for an average, a count and a sum.</summary>
    public static Aggregate[] Compile(Expr call, int columns, EvalContext context)
    {
        if (call is not { HasDistinct: false, Children: [var child] })
            throw UnsupportedRequestException.Unsupported(
                $"the aggregate {call.Tp} with DISTINCT, or with {call.Children.Count} arguments"
            );
        var type = SqlType.Of(call.FieldType);
        var argument = Expression.Compile(child, columns, context);
        return call.Tp switch
        {
            ExprType.Avg =>
            [
                new(ExprType.Count, new(ColumnType.BigInt), argument, context),
                new(ExprType.Sum, type, argument, context),
            ],
            ExprType.Count
            or ExprType.Sum
            or ExprType.Min
            or ExprType.Max
            or ExprType.First
            or ExprType.AggBitAnd
            or ExprType.AggBitOr
            or ExprType.AggBitXor => [new(call.Tp, type, argument, context)],
            _ => throw UnsupportedRequestException.Unsupported($"the aggregate {call.Tp}"),
        };
    }

    /// <returns>The number of bytes by which the state has grown.</returns>
    public int Add(ref Accumulator state, Datum[] row)
    {
        var value = _argument(row);
        if (value.IsNull && _function != ExprType.First)
            return 0;
        var isFirst = state.Count++ == 0;
        var old = state.Value;
        switch (_function)
        {
            case ExprType.Sum when Type.Kind == DatumKind.Real:
                state.Value = (isFirst ? 0 : old.Real) + Casts.ToReal(value, _argumentType, _context);
                return 0;
            case ExprType.Sum when value.Kind == DatumKind.Int:
                state.Integers += value.Integer;
                return 0;
            case ExprType.Sum when !isFirst:
                state.Value = old.Decimal.Add(value.Decimal);
                return 0;
            case ExprType.AggBitAnd or ExprType.AggBitOr or ExprType.AggBitXor when !isFirst:
                state.Value = _function switch
                {
                    ExprType.AggBitAnd => old.Bits & value.Bits,
                    ExprType.AggBitOr => old.Bits | value.Bits,
                    _ => old.Bits ^ value.Bits,
                };
                return 0;
            case not ExprType.Count when isFirst:
            case ExprType.Min when _order!(value, old) < 0:
            case ExprType.Max when _order!(value, old) > 0:
                _context.Allocate(value.Size);
                state.Value = value.Detach();
                return value.Size - old.Size;
            default:
                return 0;
        }
    }

    public Datum ResultOf(Accumulator state) =>
        _function switch
        {
            ExprType.Count => state.Count,
            ExprType.Sum when state is { Count: > 0, Value.IsNull: true } => SqlDecimal.Of(state.Integers),
            ExprType.AggBitAnd when state.Count == 0 => -1,
            ExprType.AggBitOr or ExprType.AggBitXor when state.Count == 0 => 0,
            _ => state.Value,
        };

    /// <summary>Unlike ORDER BY, these functions compare the members of an enum by their names.</summary>
    private Comparison<Datum> OrderOf(SqlType type)
    {
        var order = Datum.OrderOf(
            type.IsHybrid ? DatumKind.String : type.Kind,
            type.Code == ColumnType.Bit ? 0 : type.CollationId,
            _context
        );
        return type.IsHybrid ? (a, b) => order(type.StringOf(a.Bits), type.StringOf(b.Bits)) : order;
    }
}
