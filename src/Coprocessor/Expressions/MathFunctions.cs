using System.Text;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>
/// Logarithms, powers, trigonometry, <c>RAND</c> and <c>CONV</c>. Like MySQL and TiKV, .NET computes with the machine's
/// C library. TiDB computes with Go's library, whose last digits can differ.
/// </summary>
internal static class MathFunctions
{
    private const string Digits = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ";

    public static void AddTo(FunctionRegistry table)
    {
        table.Add("Log1Arg", call => Logarithm(call, Math.Log));
        table.Add("Log2", call => Logarithm(call, Math.Log2));
        table.Add("Log10", call => Logarithm(call, Math.Log10));
        table.Add("Log2Args", LogarithmToBase);
        table.Add("Exp", DatumKind.Real, a => Finite(Math.Exp(a.Real), "exp", a));
        table.Add("Pow", DatumKind.Real, (a, b) => Finite(Math.Pow(a.Real, b.Real), "pow", a, b));
        table.Add("PI", _ => _ => Math.PI);
        table.Add("Sin", DatumKind.Real, a => Math.Sin(a.Real));
        table.Add("Cos", DatumKind.Real, a => Math.Cos(a.Real));
        table.Add("Cot", DatumKind.Real, a => Finite(1 / Math.Tan(a.Real), "cot", a));
        table.Add("Asin", DatumKind.Real, a => Math.Abs(a.Real) > 1 ? Datum.Null : Math.Asin(a.Real));
        table.Add("Acos", DatumKind.Real, a => Math.Abs(a.Real) > 1 ? Datum.Null : Math.Acos(a.Real));
        table.Add("Atan1Arg", DatumKind.Real, a => Math.Atan(a.Real));
        table.Add("Atan2Args", DatumKind.Real, (a, b) => Math.Atan2(a.Real, b.Real));
        table.Add("Radians", DatumKind.Real, a => a.Real * (Math.PI / 180));
        // Only TiDB multiplies by 180 first, and returns an infinity.
        table.Add("Degrees", DatumKind.Real, a => Finite(a.Real * (180 / Math.PI), "degrees", a));
        table.Add("CeilIntToDec", DatumKind.Int, a => SqlDecimal.Of(a.Integer));
        table.Add("FloorIntToDec", DatumKind.Int, a => SqlDecimal.Of(a.Integer));
        table.Add("RandWithSeedFirstGen", Rand);
        table.Add("Conv", Conv);
    }

    private static Evaluator Logarithm(FunctionCall call, Func<double, double> logarithm) =>
        call.Map(DatumKind.Real, a => a.Real > 0 ? logarithm(a.Real) : InvalidLogarithm(call.EvalContext));

    private static Evaluator LogarithmToBase(FunctionCall call) =>
        call.Map(DatumKind.Real, DatumKind.Real, (radix, a) =>
        {
            if (radix.Real is <= 0 or 1 || a.Real <= 0)
                return InvalidLogarithm(call.EvalContext);
            return Math.Log(a.Real) / Math.Log(radix.Real);
        });

    // TiDB and MySQL warn. TiKV doesn't.
    private static Datum InvalidLogarithm(EvalContext context)
    {
        context.Warn(SqlErrorCode.InvalidLogarithm, "Invalid argument for logarithm");
        return Datum.Null;
    }

    private static double Finite(double result, string function, params ReadOnlySpan<Datum> arguments)
    {
        if (double.IsFinite(result))
            return result;
        throw SqlException.OutOfRange("DOUBLE", $"{function}({string.Join(", ", arguments.ToArray())})");
    }

    /// <summary>
    /// Returns the first number of MySQL's generator. TiDB pushes down only a seed that isn't constant.
    /// </summary>
    private static Evaluator Rand(FunctionCall call)
    {
        const uint Modulus = (1 << 30) - 1;
        var argument = call.Argument(0, DatumKind.Int);
        return row =>
        {
            var value = argument(row);
            var seed = value.IsNull ? 0 : (uint)value.Bits;
            var first = (seed * 0x10001 + 55555555) % Modulus;
            var second = seed * 0x10000001 % Modulus;
            return (double)((first * 3 + second) % Modulus) / Modulus;
        };
    }

    private static Evaluator Conv(FunctionCall call)
    {
        var literalBits = BitsOfLiteral(call[0]);
        return call.Map(DatumKind.String, DatumKind.Int, DatumKind.Int, (number, from, to) =>
        {
            if (!IsBase(from.Bits) || !IsBase(to.Bits))
                return Datum.Null;
            var text = literalBits is null
                ? call.EvalContext.TextOf(number)
                : ChangeBase(literalBits, 2, (int)from.Bits);
            return ChangeBase(text, (int)from.Bits, (int)to.Bits);
        });

        static bool IsBase(long radix) => radix is (>= 2 and <= 36) or (>= -36 and <= -2);
    }

    /// <summary>
    /// Returns the binary digits of a literal such as 0x41, which <c>CONV</c> takes as a number; null for other
    /// arguments. TiDB sends such a literal as a binary string whose type is three times as long as its value.
    /// </summary>
    private static string? BitsOfLiteral(Expression argument)
    {
        if (argument is not { Type.IsBinary: true, Constant: { Kind: DatumKind.String } value })
            return null;
        if (argument.Type.Length != 3 * value.Bytes.Length)
            return null;
        // One byte more than an integer has is enough for an overflow.
        var bytes = value.Bytes.TrimStart((byte)0).ToArray().Take(sizeof(long) + 1);
        return string.Concat(bytes.Select(part => $"{part:B8}"));
    }

    /// <summary>
    /// Converts the number at the start of a string. A negative base represents a number with a sign.
    /// </summary>
    private static string ChangeBase(string text, int from, int to)
    {
        var rest = text.AsSpan().Trim();
        var isNegative = rest is ['-', ..];
        if (rest is ['-' or '+', ..])
            rest = rest[1..];
        Int128 magnitude = ParseDigits(rest, (uint)Math.Abs(from));
        var value = isNegative ? -magnitude : magnitude;
        var bits = from < 0 ? long.CreateSaturating(value) : (long)value;
        if (to < 0 && bits < 0)
            return "-" + FormatDigits((ulong)-bits, (uint)-to);
        return FormatDigits((ulong)bits, (uint)Math.Abs(to));
    }

    private static ulong ParseDigits(ReadOnlySpan<char> text, uint radix)
    {
        UInt128 value = 0;
        foreach (var character in text)
        {
            var digit = char.IsAscii(character) ? Digits.IndexOf(char.ToUpperInvariant(character)) : -1;
            if (digit < 0 || digit >= radix)
                break;
            value = value * radix + (uint)digit;
            // TiDB and TiKV fail. MySQL takes the largest number.
            if (value > ulong.MaxValue)
                throw SqlException.OutOfRange("BIGINT UNSIGNED", EvalContext.Quote(text.ToString()));
        }

        return (ulong)value;
    }

    private static string FormatDigits(ulong value, uint radix)
    {
        var text = new StringBuilder();
        do
        {
            text.Insert(0, Digits[(int)(value % radix)]);
            value /= radix;
        } while (value > 0);
        return text.ToString();
    }
}
