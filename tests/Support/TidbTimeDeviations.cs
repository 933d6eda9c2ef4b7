using System.Text.RegularExpressions;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Support;

/// <summary>
/// Recognizes the calls of time functions and casts for which TiDB is no oracle: it deviates from both MySQL and TiKV,
/// or its result depends on the SQL mode, which it doesn't send.
/// </summary>
internal static partial class TidbTimeDeviations
{
    /// <param name="result">Returns the store's result of the call.</param>
    public static bool Affect(Expr call, Datum[] arguments, Func<Datum> result) =>
        (call.Sig, arguments) switch
        {
            (_, [{ IsNull: true }, ..]) => false,
            (ScalarFuncSig.Date or ScalarFuncSig.MonthName, [var a]) => a.Time.IsZero,
            (ScalarFuncSig.MakeTime, [_, _, { Kind: DatumKind.Real } seconds]) => seconds.Real is > 0 and < 1e-4,
            (ScalarFuncSig.CastTimeAsTime, [var a]) => !SqlCalendar.Contains(a.Time)
                || (a.Time.Year == SqlCalendar.MaxYear && result().IsNull),
            (ScalarFuncSig.CastDurationAsTime, _) => call.FieldType.Tp == (int)ColumnType.Date,
            (ScalarFuncSig.CastDurationAsInt, [var a]) => a.Duration is { Nanoseconds: < 0, Microsecond: 500_000 },
            (ScalarFuncSig.CastJsonAsInt, [var a]) => a.Json is { Type: JsonType.Unsigned, Bits: < 0 },
            (ScalarFuncSig.CastJsonAsDuration, [var a]) => a.Json.Type == JsonType.String && result().IsNull,
            (ScalarFuncSig.CastStringAsDuration, [var a]) => LongNumber().IsMatch($"{a}") && result().IsNull,
            (>= ScalarFuncSig.CastIntAsInt and <= ScalarFuncSig.CastJsonAsJson, [var a]) => IsTime(call)
                && IsDoubtfulDate(a),
            (_, [var operand, var interval, _]) when DateArithmetic().IsMatch($"{call.Sig}") => IsDoubtfulDate(operand)
                || (operand.Kind == DatumKind.Real && RoundsUpToMicrosecond(operand.Real) && !result().IsNull)
                || (operand.Kind == DatumKind.Decimal && operand.Decimal.IntegerDigits > 18)
                || (operand.Kind == DatumKind.Duration && !IsTime(call) && !interval.IsNull && result().IsNull)
                || HugeNumber().IsMatch($"{interval}"),
            _ => false,
        };

    private static bool IsTime(Expr call) => SqlType.Of(call.FieldType).Kind == DatumKind.Time;

    private static bool RoundsUpToMicrosecond(double number) => number % 1 * 1e6 % 1 >= 0.5;

    private static bool IsDoubtfulDate(Datum value) =>
        value.Kind != DatumKind.Time && DoubtfulDate().IsMatch($"{value}") && !LeapDay().IsMatch($"{value}");

    /// <summary>Matches the year 0, a year of one digit, and days that only ALLOW_INVALID_DATES accepts.</summary>
    [GeneratedRegex(@"^(0000|00:00:00|\d\D\d+\D\d|(\d\d){0,2}\d?\D?(0?2\D?(29|30|31)|(0?[469]|11)\D?31))")]
    private static partial Regex DoubtfulDate();

    [GeneratedRegex(@"^20([02468][048]|[13579][26])(\D0?2\D|02)29")]
    private static partial Regex LeapDay();

    [GeneratedRegex(@"\d{10}")]
    private static partial Regex LongNumber();

    /// <summary>Matches the numbers that can overflow in TiDB's sums.</summary>
    [GeneratedRegex(@"\d{16}|E\+")]
    private static partial Regex HugeNumber();

    [GeneratedRegex("^(Add|Sub)Date")]
    private static partial Regex DateArithmetic();
}
