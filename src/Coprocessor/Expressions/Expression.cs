using TiKvActors.Coprocessor.Codecs;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>Computes a value from the columns of a row.</summary>
/// <exception cref="SqlException">The statement fails.</exception>
internal delegate Datum Evaluator(Datum[] row);

/// <summary>
/// An expression of a plan, compiled into a closure. The integers that it returns have a sign as its type says.
/// </summary>
/// <param name="Constant">The value, if the expression is a constant.</param>
internal sealed record Expression(SqlType Type, Evaluator Evaluate, Datum? Constant = null)
{
    /// <summary>The memory of a compiled constant or column.</summary>
    private const int LeafBytes = 128;

    /// <summary>The memory of a compiled call, without its arguments.</summary>
    private const int CallBytes = 512;

    /// <summary>The work of a typical call on small values.</summary>
    private const int CallSteps = 32;

    public bool IsColumn { get; init; }

    /// <param name="columns">The number of columns in a row.</param>
    /// <exception cref="UnsupportedRequestException">
    /// The expression is malformed, or has a function that is not implemented.
    /// </exception>
    public static Expression Compile(Expr? expr, int columns, EvalContext context)
    {
        var type = SqlType.Of(expr?.FieldType);
        var isUnsigned = type.IsUnsigned;
        context.Budget.Keep(expr!.Tp == ExprType.ScalarFunc ? CallBytes : LeafBytes);
        switch (expr.Tp)
        {
            case ExprType.ColumnRef:
                var index = new ByteReader(expr.Val.Memory).ReadSortable();
                return index < 0 || index >= columns
                    ? throw UnsupportedRequestException.Malformed($"there is no column {index}")
                    : new(type, ColumnAt((int)index, isUnsigned, context)) { IsColumn = true };
            case ExprType.ScalarFunc:
                var compile = FunctionRegistry.Find(expr.Sig);
                Expression[] arguments = [.. expr.Children.Select(c => Compile(c, columns, context))];
                var evaluate = compile(new FunctionCall(type, arguments, context, expr.Val));
                return new(type, Meter(evaluate, type, context.Budget));
            default:
                var value = ReadConstant(expr, type).InZoneOf(context).WithSign(isUnsigned);
                return new(type, _ => value, value);
        }
    }

    /// <summary>
    /// Returns an evaluator for a kind of value. TiDB adds the necessary casts, but not for hybrids and constants.
    /// </summary>
    public Evaluator As(DatumKind kind, EvalContext context)
    {
        if (kind == DatumKind.String && Type.IsHybrid)
        {
            return row =>
            {
                var value = Evaluate(row);
                if (value.Kind != DatumKind.Int)
                    return value;
                var name = Type.StringOf(value.Bits);
                context.Allocate(name.Length);
                return name;
            };
        }
        if (Constant is not { IsNull: false } constant || constant.Kind == kind)
            return Evaluate;
        // A literal such as 0x41 is a string, or the number with these bytes.
        if (constant.Kind == DatumKind.String && (Type.IsBinary || Type.IsHybrid))
            constant = NumberOf(constant, context);
        constant = (kind, constant.Kind) switch
        {
            (DatumKind.Int, DatumKind.Int) => constant.WithSign(Type.IsUnsigned),
            (DatumKind.Real, _) => Casts.ToReal(constant, Type, context),
            (DatumKind.Decimal, DatumKind.Int) => SqlDecimal.Of(constant.Integer),
            (DatumKind.String, _) => Casts.ToText(constant, Type, context),
            _ => constant,
        };
        return _ => constant;
    }

    /// <summary>Reads a column, and pays for one fast pass over its value.</summary>
    private static Evaluator ColumnAt(int index, bool isUnsigned, EvalContext context) =>
        row =>
        {
            context.Spend(row[index].Size / RowBudget.BytesPerStep);
            return row[index].InZoneOf(context).WithSign(isUnsigned);
        };

    /// <summary>
    /// Makes a call pay for one fast pass over its result, and release the memory of its arguments and temporaries.
    /// </summary>
    private static Evaluator Meter(Evaluator evaluate, SqlType type, RowBudget budget)
    {
        var isInteger = type.Kind == DatumKind.Int;
        var isUnsigned = type.IsUnsigned;
        return row =>
        {
            var mark = budget.Bytes;
            var value = evaluate(row);
            if (budget.Bytes != mark)
                budget.ReleaseSince(mark, value.RetainedBytes);
            budget.Spend(CallSteps + value.Size / RowBudget.BytesPerStep);
            return isInteger ? value.WithSign(isUnsigned) : value;
        };
    }

    private static Datum NumberOf(Datum literal, EvalContext context)
    {
        var bytes = literal.Bytes.TrimStart((byte)0);
        if (bytes.Length > sizeof(long))
            context.ReportTruncation(
                "BINARY",
                $"0x{Convert.ToHexStringLower(bytes[..Math.Min(bytes.Length, EvalContext.QuotedChars)])}"
            );
        return Datum.OfInteger(
            bytes.Length > sizeof(long) ? -1 : bytes.ToArray().Aggregate(0L, (bits, next) => bits << 8 | next),
            true
        );
    }

    private static Datum ReadConstant(Expr expr, SqlType type)
    {
        var reader = new ByteReader(expr.Val.Memory);
        return expr.Tp switch
        {
            ExprType.Null => Datum.Null,
            ExprType.Int64 => reader.ReadSortable(),
            ExprType.Uint64 or ExprType.MysqlEnum => reader.ReadBigEndian(),
            ExprType.Float32 or ExprType.Float64 => DatumCodec.ReadContent(ref reader, DatumKind.Real),
            ExprType.String or ExprType.Bytes or ExprType.MysqlBit => reader.Rest,
            ExprType.MysqlDecimal => AsWritten(DecimalCodec.Read(ref reader), type),
            ExprType.MysqlDuration => new SqlDuration(reader.ReadSortable()),
            ExprType.MysqlTime when type.Code == ColumnType.Timestamp => Datum.OfUtcTime(
                SqlTime.Unpack(reader.ReadBigEndian(), type)
            ),
            ExprType.MysqlTime => SqlTime.Unpack(reader.ReadBigEndian(), type),
            ExprType.TiDbvectorFloat32 => DatumCodec.ReadContent(ref reader, DatumKind.Vector),
            _ => throw UnsupportedRequestException.Unsupported($"expressions of type {expr.Tp}"),
        };
    }

    /// <summary>
    /// Restores what the encoding of a decimal drops. The 0 of 0.5 counts as a digit when a product runs out of digits.
    /// </summary>
    private static SqlDecimal AsWritten(SqlDecimal number, SqlType type)
    {
        number = number with { Width = Math.Max(number.Width, number.FractionWords < SqlDecimal.MaxWords ? 1 : 0) };
        if (number.Scale < type.Scale)
            return number.Round(type.Scale);
        if (type.Scale < 0)
            return number;
        return number with { DisplayScale = type.Scale };
    }
}
