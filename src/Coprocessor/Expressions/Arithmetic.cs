using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>
/// The operators and functions of numbers. Integers are computed in 128 bits, and then checked against the result's
/// type.
/// </summary>
internal static class Arithmetic
{
    public static void AddTo(Functions table)
    {
        AddIntegers(table);
        AddReals(table);
        AddDecimals(table);
        foreach (var (name, direction) in new[] { ("Ceil", 1), ("Floor", -1) })
        {
            table.Add($"{name}Real", Kind.Real, a => direction > 0 ? Math.Ceiling(a.Real) : Math.Floor(a.Real));
            table.Add($"{name}IntToInt", Kind.Int, a => a);
            table.Add($"{name}DecToDec", Kind.Decimal, a => SqlDecimal.Of(a.Decimal.RoundToward(direction)));
            table.Add($"{name}DecToInt", Kind.Decimal, a =>
                Signed(Int128.CreateSaturating(a.Decimal.RoundToward(direction)), name, a)
            );
        }
    }

    /// <summary>Returns the nearest integer of 64 bits.</summary>
    public static Int128 Clamp(Int128 value, bool isUnsigned) =>
        isUnsigned ? Int128.Clamp(value, 0, ulong.MaxValue) : Int128.Clamp(value, long.MinValue, long.MaxValue);

    private static void AddIntegers(Functions table)
    {
        table.Add("PlusInt", Kind.Int, (a, b) =>
            Checked(a.Integer + b.Integer, a.IsUnsigned || b.IsUnsigned, a, "+", b)
        );
        // The SQL mode NO_UNSIGNED_SUBTRACTION shows only in the result's type.
        table.Add("MinusInt", call =>
            call.Map(Kind.Int, Kind.Int, (a, b) => Checked(a.Integer - b.Integer, call.Type.IsUnsigned, a, "-", b))
        );
        table.Add("MultiplyInt", Kind.Int, (a, b) =>
            Checked(Math.BigMul(a.Bits, b.Bits), isUnsigned: false, a, "*", b)
        );
        // TiDB and TiKV read a negative factor as unsigned. MySQL reports an overflow.
        table.Add("MultiplyIntUnsigned", Kind.Int, (a, b) =>
            Checked((Int128)Math.BigMul((ulong)a.Bits, (ulong)b.Bits), true, a, "*", b)
        );
        table.Add("IntDivideInt", call =>
            Divide(call, Kind.Int, (a, b) => Checked(a.Integer / b.Integer, a.IsUnsigned || b.IsUnsigned, a, "DIV", b))
        );
        foreach (var signs in new[] { "SignedSigned", "SignedUnsigned", "UnsignedSigned", "UnsignedUnsigned" })
            table.Add($"ModInt{signs}", call => Divide(call, Kind.Int, (a, b) => (long)(a.Integer % b.Integer)));
        table.Add("UnaryMinusInt", Kind.Int, a => Signed(-a.Integer, "-", a));
        table.Add("AbsInt", Kind.Int, a => Signed(Int128.Abs(a.Bits), "abs", a));
        table.Add("AbsUInt", Kind.Int, a => a);
        table.Add("RoundInt", Kind.Int, a => a);
        table.Add("BitAndSig", Kind.Int, (a, b) => a.Bits & b.Bits);
        table.Add("BitOrSig", Kind.Int, (a, b) => a.Bits | b.Bits);
        table.Add("BitXorSig", Kind.Int, (a, b) => a.Bits ^ b.Bits);
        table.Add("BitNegSig", Kind.Int, a => ~a.Bits);
        table.Add("LeftShift", Kind.Int, (a, b) => (ulong)b.Bits < 64 ? a.Bits << (int)b.Bits : 0);
        table.Add("RightShift", Kind.Int, (a, b) => (ulong)b.Bits < 64 ? a.Bits >>> (int)b.Bits : 0);
    }

    private static void AddReals(Functions table)
    {
        table.Add("PlusReal", Kind.Real, (a, b) => Finite(a.Real + b.Real, a, "+", b));
        table.Add("MinusReal", Kind.Real, (a, b) => Finite(a.Real - b.Real, a, "-", b));
        table.Add("MultiplyReal", Kind.Real, (a, b) => Finite(a.Real * b.Real, a, "*", b));
        table.Add("DivideReal", call => Divide(call, Kind.Real, (a, b) => Finite(a.Real / b.Real, a, "/", b)));
        table.Add("ModReal", call => Divide(call, Kind.Real, (a, b) => a.Real % b.Real));
        table.Add("UnaryMinusReal", Kind.Real, a => -a.Real);
        table.Add("AbsReal", Kind.Real, a => Math.Abs(a.Real));
        table.Add("RoundReal", Kind.Real, a => Math.Round(a.Real));
        table.Add("Sign", Kind.Real, a => a.Real.CompareTo(0));
        table.Add("Sqrt", Kind.Real, a => a.Real < 0 ? Datum.Null : Math.Sqrt(a.Real));
    }

    private static void AddDecimals(Functions table)
    {
        table.Add("PlusDecimal", Kind.Decimal, (a, b) => a.Decimal.Add(b.Decimal));
        table.Add("MinusDecimal", Kind.Decimal, (a, b) => a.Decimal.Subtract(b.Decimal));
        table.Add("MultiplyDecimal", Kind.Decimal, (a, b) => a.Decimal.Multiply(b.Decimal));
        table.Add("DivideDecimal", call =>
            Divide(call, Kind.Decimal, (a, b) => Quotient(a, b, call.Type.Scale, call.Session))
        );
        table.Add("IntDivideDecimal", call =>
            Divide(call, Kind.Decimal, (a, b) =>
                Checked(
                    Int128.CreateSaturating(Quotient(a, b, 0, call.Session).IntegerPart),
                    call[0].Type.IsUnsigned || call[1].Type.IsUnsigned,
                    a,
                    "DIV",
                    b
                )
            )
        );
        table.Add("ModDecimal", call => Divide(call, Kind.Decimal, (a, b) => a.Decimal.Remainder(b.Decimal)));
        table.Add("UnaryMinusDecimal", Kind.Decimal, a => a.Decimal.Negate());
        table.Add("AbsDecimal", Kind.Decimal, a => a.Decimal.IsNegative ? SqlDecimal.Zero.Subtract(a.Decimal) : a);
        table.Add("RoundDec", Kind.Decimal, a => SqlDecimal.Of(a.Decimal.Round(0).IntegerPart));
    }

    private static Evaluator Divide(Call call, Kind kind, Func<Datum, Datum, Datum> divide) =>
        call.Map(kind, kind, (a, b) =>
            ControlFlow.IsTrue(b, call.Session) ? divide(a, b) : call.Session.DivideByZero()
        );

    private static SqlDecimal Quotient(Datum a, Datum b, int minScale, Session session)
    {
        var quotient = a.Decimal.Divide(b.Decimal, session.DivisionDigits, out var isTruncated);
        if (isTruncated)
            session.ReportTruncation("DECIMAL", quotient.ToString());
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
