using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>
/// The logical operators, and the functions that choose an argument. They evaluate only the arguments that they need.
/// </summary>
internal static class ControlFlow
{
    private static readonly Json _jsonZero = Json.Of(JsonType.Integer, 0);

    public static void AddTo(FunctionRegistry table)
    {
        table.Add("LogicalAnd", call => Connect(call, decisive: false));
        table.Add("LogicalOr", call => Connect(call, decisive: true));
        table.Add("LogicalXor", DatumKind.Int, (a, b) => a.Bits != 0 ^ b.Bits != 0);
        foreach (var kind in FunctionRegistry.Numbers.Append(DatumKind.Json))
            table.Add($"UnaryNot{kind}", call => call.Map(kind, value => !IsTrue(value, call.EvalContext)));
        foreach (var kind in FunctionRegistry.Numbers)
        {
            table.Add($"{kind}IsTrue", call => Is(true, call.Argument(0, kind), call.EvalContext));
            table.Add($"{kind}IsFalse", call => Is(false, call.Argument(0, kind), call.EvalContext));
            table.Add($"{kind}IsTrueWithNull", call => call.Map(kind, value => IsTrue(value, call.EvalContext)));
        }

        foreach (var kind in FunctionRegistry.Kinds)
        {
            table.Add($"If{kind}", call => Case(call, kind));
            table.Add($"CaseWhen{kind}", call => Case(call, kind));
            table.Add($"IfNull{kind}", call => Coalesce(call.Rest(0, kind)));
            table.Add($"Coalesce{kind}", call => WithFsp(Coalesce(call.Rest(0, kind)), call.Type.Fsp));
        }
    }

    /// <summary>Returns whether a value passes as a condition. NULL does not.</summary>
    public static bool IsTrue(Datum value, EvalContext context) =>
        value.Kind switch
        {
            DatumKind.Int => value.Bits != 0,
            DatumKind.Real => value.Real != 0,
            DatumKind.Decimal => value.Decimal.Sign != 0,
            DatumKind.String => !value.Bytes.IsEmpty
                && NumberText.ParseReal(context.TextOf(value), acceptsEmpty: false, context) != 0,
            DatumKind.Time => !value.Time.IsZero,
            DatumKind.Duration => value.Duration.Nanoseconds != 0,
            DatumKind.Json => value.Json.CompareTo(_jsonZero, context) != 0,
            DatumKind.Vector => !value.Bytes.IsEmpty,
            _ => false,
        };

    private static Evaluator Is(bool truth, Evaluator argument, EvalContext context) =>
        row => argument(row) is { IsNull: false } value && IsTrue(value, context) == truth;

    /// <param name="decisive">The value of one side that makes the other one irrelevant.</param>
    private static Evaluator Connect(FunctionCall call, bool decisive)
    {
        var left = call.Argument(0, DatumKind.Int);
        var right = call.Argument(1, DatumKind.Int);
        return row =>
        {
            var a = left(row);
            if (Decides(a))
                return decisive;
            var b = right(row);
            if (Decides(b))
                return decisive;
            if (a.IsNull || b.IsNull)
                return Datum.Null;
            return !decisive;
        };

        bool Decides(Datum value) => !value.IsNull && value.Bits != 0 == decisive;
    }

    /// <summary>Takes pairs of a condition and a result, and perhaps one more result.</summary>
    private static Evaluator Case(FunctionCall call, DatumKind kind)
    {
        var count = call.Arguments.Length;
        var branches = Enumerable
            .Range(0, count / 2)
            .Select(i => (call.Argument(2 * i, DatumKind.Int), call.Argument(2 * i + 1, kind)))
            .ToList();
        var otherwise = count % 2 == 1 ? call.Argument(count - 1, kind) : _ => Datum.Null;
        return row =>
        {
            foreach (var (condition, result) in branches)
            {
                if (IsTrue(condition(row), call.EvalContext))
                    return result(row);
            }

            return otherwise(row);
        };
    }

    private static Evaluator Coalesce(Evaluator[] arguments) =>
        row =>
        {
            foreach (var argument in arguments)
            {
                if (argument(row) is { IsNull: false } value)
                    return value;
            }

            return Datum.Null;
        };

    private static Evaluator WithFsp(Evaluator evaluate, int fsp) =>
        row =>
        {
            var value = evaluate(row);
            return value.Kind == DatumKind.Time ? value.Time.As(value.Time.Type, fsp) : value;
        };
}
