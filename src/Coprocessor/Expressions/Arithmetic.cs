using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>
/// The operators and functions of numbers. Integers are computed in 128 bits, and then checked against the result's
/// type.
/// </summary>
internal static class Arithmetic
{
    public static void AddTo(FunctionRegistry table)
    {
        AddIntegers(table);
        AddReals(table);
        AddDecimals(table);
        foreach (var (name, direction) in new[] { ("Ceil", 1), ("Floor", -1) })
        {
            table.Add($"{name}Real", DatumKind.Real, a => direction > 0 ? Math.Ceiling(a.Real) : Math.Floor(a.Real));
            table.Add($"{name}IntToInt", DatumKind.Int, a => a);
            table.Add($"{name}DecToDec", DatumKind.Decimal, a => SqlDecimal.Of(a.Decimal.RoundToward(direction)));
            table.Add($"{name}DecToInt", DatumKind.Decimal, a =>
                Signed(Int128.CreateSaturating(a.Decimal.RoundToward(direction)), name, a)
            );
        }
    }

    /// <summary>Returns the nearest integer of 64 bits.</summary>
    public static Int128 Clamp(Int128 value, bool isUnsigned) =>
        isUnsigned ? Int128.Clamp(value, 0, ulong.MaxValue) : Int128.Clamp(value, long.MinValue, long.MaxValue);

    private static void AddIntegers(FunctionRegistry table)
    {
        table.Add("PlusInt", DatumKind.Int, (a, b) =>
            Checked(a.Integer + b.Integer, a.IsUnsigned || b.IsUnsigned, a, "+", b)
        );
        // The SQL mode NO_UNSIGNED_SUBTRACTION shows only in the result's type.
        table.Add("MinusInt", call =>
            call.Map(DatumKind.Int, DatumKind.Int, (a, b) =>
                Checked(a.Integer - b.Integer, call.Type.IsUnsigned, a, "-", b)
            )
        );
        table.Add("MultiplyInt", DatumKind.Int, (a, b) =>
            Checked(Math.BigMul(a.Bits, b.Bits), isUnsigned: false, a, "*", b)
        );
        // TiDB and TiKV read a negative factor as unsigned. MySQL reports an overflow.
        table.Add("MultiplyIntUnsigned", DatumKind.Int, (a, b) =>
            Checked((Int128)Math.BigMul((ulong)a.Bits, (ulong)b.Bits), true, a, "*", b)
        );
        table.Add("IntDivideInt", call =>
            Divide(call, DatumKind.Int, (a, b) =>
                Checked(a.Integer / b.Integer, a.IsUnsigned || b.IsUnsigned, a, "DIV", b)
            )
        );
        foreach (var signs in new[] { "SignedSigned", "SignedUnsigned", "UnsignedSigned", "UnsignedUnsigned" })
            table.Add($"ModInt{signs}", call => Divide(call, DatumKind.Int, (a, b) => (long)(a.Integer % b.Integer)));
        table.Add("UnaryMinusInt", DatumKind.Int, a => Signed(-a.Integer, "-", a));
        table.Add("AbsInt", DatumKind.Int, a => Signed(Int128.Abs(a.Bits), "abs", a));
        table.Add("AbsUInt", DatumKind.Int, a => a);
        table.Add("RoundInt", DatumKind.Int, a => a);
        table.Add("BitAndSig", DatumKind.Int, (a, b) => a.Bits & b.Bits);
        table.Add("BitOrSig", DatumKind.Int, (a, b) => a.Bits | b.Bits);
        table.Add("BitXorSig", DatumKind.Int, (a, b) => a.Bits ^ b.Bits);
        table.Add("BitNegSig", DatumKind.Int, a => ~a.Bits);
        table.Add("LeftShift", DatumKind.Int, (a, b) => (ulong)b.Bits < 64 ? a.Bits << (int)b.Bits : 0);
        table.Add("RightShift", DatumKind.Int, (a, b) => (ulong)b.Bits < 64 ? a.Bits >>> (int)b.Bits : 0);
    }

    private static void AddReals(FunctionRegistry table)
    {
        table.Add("PlusReal", DatumKind.Real, (a, b) => Finite(a.Real + b.Real, a, "+", b));
        table.Add("MinusReal", DatumKind.Real, (a, b) => Finite(a.Real - b.Real, a, "-", b));
        table.Add("MultiplyReal", DatumKind.Real, (a, b) => Finite(a.Real * b.Real, a, "*", b));
        table.Add("DivideReal", call => Divide(call, DatumKind.Real, (a, b) => Finite(a.Real / b.Real, a, "/", b)));
        table.Add("ModReal", call => Divide(call, DatumKind.Real, (a, b) => a.Real % b.Real));
        table.Add("UnaryMinusReal", DatumKind.Real, a => -a.Real);
        table.Add("AbsReal", DatumKind.Real, a => Math.Abs(a.Real));
        table.Add("RoundReal", DatumKind.Real, a => Math.Round(a.Real));
        table.Add("Sign", DatumKind.Real, a => a.Real.CompareTo(0));
        table.Add("Sqrt", DatumKind.Real, a => a.Real < 0 ? Datum.Null : Math.Sqrt(a.Real));
    }

    private static void AddDecimals(FunctionRegistry table)
    {
        table.Add("PlusDecimal", DatumKind.Decimal, (a, b) => a.Decimal.Add(b.Decimal));
        table.Add("MinusDecimal", DatumKind.Decimal, (a, b) => a.Decimal.Subtract(b.Decimal));
        table.Add("MultiplyDecimal", DatumKind.Decimal, (a, b) => a.Decimal.Multiply(b.Decimal));
        table.Add("DivideDecimal", call =>
            Divide(call, DatumKind.Decimal, (a, b) => Quotient(a, b, call.Type.Scale, call.EvalContext))
        );
        table.Add("IntDivideDecimal", call =>
            Divide(call, DatumKind.Decimal, (a, b) =>
                Checked(
                    Int128.CreateSaturating(Quotient(a, b, 0, call.EvalContext).IntegerPart),
                    call[0].Type.IsUnsigned || call[1].Type.IsUnsigned,
                    a,
                    "DIV",
                    b
                )
            )
        );
        table.Add("ModDecimal", call => Divide(call, DatumKind.Decimal, (a, b) => a.Decimal.Remainder(b.Decimal)));
        table.Add("UnaryMinusDecimal", DatumKind.Decimal, a => a.Decimal.Negate());
        table.Add("AbsDecimal", DatumKind.Decimal, a => a.Decimal.IsNegative ? SqlDecimal.Zero.Subtract(a.Decimal) : a);
        table.Add("RoundDec", DatumKind.Decimal, a => SqlDecimal.Of(a.Decimal.Round(0).IntegerPart));
    }

    private static Evaluator Divide(FunctionCall call, DatumKind kind, Func<Datum, Datum, Datum> divide) =>
        call.Map(kind, kind, (a, b) =>
            ControlFlow.IsTrue(b, call.EvalContext) ? divide(a, b) : call.EvalContext.DivideByZero()
        );

    private static SqlDecimal Quotient(Datum a, Datum b, int minScale, EvalContext context)
    {
        var quotient = a.Decimal.Divide(b.Decimal, context.DivisionDigits, out var isTruncated);
        if (isTruncated)
            context.ReportTruncation("DECIMAL", quotient.ToString());
        return isTruncated || quotient.Scale >= minScale ? quotient : quotient.Round(minScale);
    }

    private static long Checked(Int128 result, bool isUnsigned, Datum a, string operation, Datum b) =>
        Clamp(result, isUnsigned) == result
            ? (long)result
            : throw SqlException.OutOfRange(isUnsigned ? "BIGINT UNSIGNED" : "BIGINT", $"({a} {operation} {b})");

    private static long Signed(Int128 result, string function, Datum a) =>
        result == (long)result ? (long)result : throw SqlException.OutOfRange("BIGINT", $"{function}({a})");

    private static double Finite(double result, Datum a, string operation, Datum b) =>
        double.IsFinite(result) ? result : throw SqlException.OutOfRange("DOUBLE", $"({a} {operation} {b})");
}
