using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>The comparison operators, <c>IN</c>, <c>IS NULL</c> and <c>FIELD</c>.</summary>
internal static class Comparisons
{
    public static void AddTo(FunctionRegistry table)
    {
        foreach (var kind in FunctionRegistry.Kinds.Append(DatumKind.Vector))
        {
            var name = kind == DatumKind.Vector ? "VectorFloat32" : $"{kind}";
            table.Add($"LT{name}", call => Compare(call, kind, less: true));
            table.Add($"LE{name}", call => Compare(call, kind, less: true, equal: true));
            table.Add($"EQ{name}", call => Compare(call, kind, equal: true));
            table.Add($"NE{name}", call => Compare(call, kind, less: true, greater: true));
            table.Add($"GE{name}", call => Compare(call, kind, equal: true, greater: true));
            table.Add($"GT{name}", call => Compare(call, kind, greater: true));
            table.Add($"NullEQ{name}", call => NullSafeEqual(call, kind));
            if (kind != DatumKind.Vector)
                table.Add($"In{name}", call => In(call, kind));
            // TiDB casts JSON to a string for this test.
            if (kind != DatumKind.Json)
                table.Add($"{name}IsNull", call => IsNull(call.Argument(0, kind)));
        }

        table.Add("FieldInt", call => Field(call, DatumKind.Int, (a, b) => a.Bits.CompareTo(b.Bits)));
        table.Add("FieldReal", call => Field(call, DatumKind.Real, OrderOf(call, DatumKind.Real)));
        table.Add("FieldString", call => Field(call, DatumKind.String, OrderOf(call, DatumKind.String)));
        table.Add("Strcmp", call =>
        {
            var order = OrderOf(call, DatumKind.String);
            return call.Map(DatumKind.String, DatumKind.String, (a, b) => Math.Sign(order(a, b)));
        });
    }

    private static Comparison<Datum> OrderOf(FunctionCall call, DatumKind kind) =>
        Datum.OrderOf(kind, call.Type.CollationId, call.EvalContext);

    private static Evaluator IsNull(Evaluator argument) => row => argument(row).IsNull;

    private static Evaluator Compare(
        FunctionCall call,
        DatumKind kind,
        bool less = false,
        bool equal = false,
        bool greater = false
    )
    {
        var order = OrderOf(call, kind);
        return call.Map(kind, kind, (a, b) => order(a, b) switch
            {
                < 0 => less,
                0 => equal,
                > 0 => greater,
            });
    }

    private static Evaluator NullSafeEqual(FunctionCall call, DatumKind kind)
    {
        var left = call.Argument(0, kind);
        var right = call.Argument(1, kind);
        var order = OrderOf(call, kind);
        return row =>
        {
            var a = left(row);
            var b = right(row);
            return a.IsNull || b.IsNull ? a.IsNull == b.IsNull : order(a, b) == 0;
        };
    }

    private static Evaluator In(FunctionCall call, DatumKind kind)
    {
        var subject = call.Argument(0, kind);
        var order = OrderOf(call, kind);
        // Lists can have thousands of constants, so those are sorted.
        var byConstancy = Enumerable
            .Range(1, call.Arguments.Length - 1)
            .ToLookup(i => call[i].Constant is { IsNull: false }, i => call.Argument(i, kind));
        var constants = new SortedSet<Datum>(Comparer<Datum>.Create(order));
        foreach (var constant in byConstancy[true])
            constants.Add(constant([]));
        var others = byConstancy[false].ToArray();
        return row =>
        {
            var value = subject(row);
            var isFound = !value.IsNull && constants.Contains(value);
            var isUnknown = value.IsNull;
            foreach (var other in others)
            {
                var item = other(row);
                isUnknown |= item.IsNull;
                isFound |= !value.IsNull && !item.IsNull && order(value, item) == 0;
            }

            return isUnknown && !isFound ? Datum.Null : isFound;
        };
    }

    private static Evaluator Field(FunctionCall call, DatumKind kind, Comparison<Datum> order)
    {
        var subject = call.Argument(0, kind);
        var items = call.Rest(1, kind);
        return row =>
        {
            var value = subject(row);
            var values = Array.ConvertAll(items, item => item(row));
            return 1 + Array.FindIndex(values, item => !value.IsNull && !item.IsNull && order(value, item) == 0);
        };
    }
}
