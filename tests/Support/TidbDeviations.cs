using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Support;

/// <summary>
/// Recognizes the requests for which TiDB is no oracle, because it deviates from both MySQL and TiKV. It looks at the
/// values of the arguments, so that the same functions are still compared for all other values. It knows what
/// <c>RandomSql</c> can reach.
/// </summary>
internal static class TidbDeviations
{
    public static bool Affect(RecordedRequest request) =>
        ExecutorInput
            .AllOf(request)
            .Any(input =>
                input.Expressions.Any(expr => Affect(expr, input))
                || input.Conditions.Select(input.ValueOf).Any(DeviatesAsCondition)
            );

    private static bool Affect(Expr expr, ExecutorInput input)
    {
        Datum[] arguments = [.. expr.Children.Select(input.ValueOf)];
        return expr.Children.Any(child => Affect(child, input))
            || Deviates(expr, arguments, () => input.ValueOf(expr))
            || TidbTimeDeviations.Affect(expr, arguments, () => input.ValueOf(expr));
    }

    private static bool DeviatesAsCondition(Datum value) =>
        value.Kind == DatumKind.String ? value.Bytes.IsEmpty || HasNul(value) : IsAlmostInteger(value);

    private static bool Deviates(Expr call, Datum[] arguments, Func<Datum> result) =>
        (call.Sig, arguments) switch
        {
            (ScalarFuncSig.MinusInt, [{ Kind: DatumKind.Int } a, { Kind: DatumKind.Int } b]) => a.Bits == 0
                && b.Integer == long.MinValue,
            (
                ScalarFuncSig.Substring3Args
                    or ScalarFuncSig.Substring3ArgsUtf8,
                [_, _, { Kind: DatumKind.Int } length]
            ) => length.Bits > long.MaxValue - int.MaxValue,
            (ScalarFuncSig.MultiplyDecimal, [{ Kind: DatumKind.Decimal } a, { Kind: DatumKind.Decimal } b]) => Math.Abs(
                a.Decimal.ToDouble() * b.Decimal.ToDouble()
            )
                is > 0
                    and < 1e-36,
            (ScalarFuncSig.CastDecimalAsReal or ScalarFuncSig.CastDecimalAsJson, [{ Kind: DatumKind.Decimal } a]) =>
                a.Decimal.Round(a.Decimal.DisplayScale).CompareTo(a.Decimal) != 0,
            (ScalarFuncSig.CastStringAsReal or ScalarFuncSig.CastJsonAsReal, [var a]) => HasNul(a),
            (ScalarFuncSig.CastDurationAsDuration, [{ Kind: DatumKind.Duration } a]) => a.Duration.Nanoseconds < 0
                && $"{a.Duration.Microsecond}".TrimEnd('0').EndsWith('5'),
            (ScalarFuncSig.DateDiff, _) => arguments.Any(a => a.Kind == DatumKind.Time && a.Time.LacksMonthOrDay),
            (ScalarFuncSig.CastJsonAsString, [{ Kind: DatumKind.Json } a]) => HasOtherText(a.Json),
            (ScalarFuncSig.RegexpInStrSig, [{ Kind: DatumKind.String } text, ..]) when text.Bytes.IsEmpty => true,
            // A cast of invalid text only warns in TiDB, whose own tests require that it fails in a store.
            (ScalarFuncSig.CastStringAsString, [{ IsNull: true }]) => call.Children[0].Sig == ScalarFuncSig.FromBinary,
            (ScalarFuncSig.Degrees or ScalarFuncSig.Cot, [{ Kind: DatumKind.Real } a]) => a.Real != 0,
            // Only digits may differ, so NULL and errors have no excuse.
            _ when DependsOnLibrary(call.Sig) => arguments.Any(a => a.Kind == DatumKind.Real && a.Real != 0)
                && !result().IsNull,
            (ScalarFuncSig.JsonLengthSig, [_, var path]) => $"{path}".Contains('*') || $"{path}".Contains(" to "),
            (ScalarFuncSig.JsonValidStringSig, [var text]) => double.TryParse($"{text}", out var number)
                && double.IsInfinity(number),
            _ => arguments.Any(IsAlmostInteger)
                || (
                    Collation.Find(call.FieldType.Collate) is { IgnoresCase: true }
                    && arguments.Any(HasReplacementCharacter)
                ),
        };

    private static bool HasReplacementCharacter(Datum value) =>
        value.Kind == DatumKind.String && System.Text.Encoding.UTF8.GetString(value.Bytes).Contains('\uFFFD');

    /// <summary>Returns whether Go computes a function in another way than C, with other last digits.</summary>
    private static bool DependsOnLibrary(ScalarFuncSig function) =>
        function
            is ScalarFuncSig.Log1Arg
                or ScalarFuncSig.Log2Args
                or ScalarFuncSig.Log2
                or ScalarFuncSig.Log10
                or ScalarFuncSig.Exp
                or ScalarFuncSig.Pow
                or ScalarFuncSig.Sin
                or ScalarFuncSig.Cos
                or ScalarFuncSig.Asin
                or ScalarFuncSig.Acos
                or ScalarFuncSig.Atan1Arg
                or ScalarFuncSig.Atan2Args;

    private static bool HasNul(Datum value) =>
        value.Kind == DatumKind.Json
            ? value.Json.Type == JsonType.String && HasNul(value.Json.Bytes)
            : value.Kind == DatumKind.String && value.Bytes.Contains((byte)0);

    private static bool IsAlmostInteger(Datum value) =>
        value.Kind == DatumKind.Json
        && value.Json.Type == JsonType.Double
        && Math.Abs(value.Json.Real - Math.Round(value.Json.Real)) is > 0 and < 1e-8;

    private static bool HasOtherText(Json json) =>
        json.Type switch
        {
            JsonType.Double => double.IsInteger(json.Real),
            JsonType.String => $"{(Datum)json.Bytes}".AsSpan().ContainsAny("\b\f\u2028\u2029"),
            _ => json.Members.Any(member => HasOtherText(member.Value)),
        };
}
