using System.Globalization;
using System.Numerics;
using System.Text.RegularExpressions;

namespace TiKvActors.Coprocessor.Types;

/// <summary>
/// Converts between numbers and text. As in MySQL, a string counts up to its first character that is no part of a
/// number.
/// </summary>
internal static partial class NumberText
{
    /// <returns>The integer, or some number beyond 64 bits if it is that large.</returns>
    public static Int128 ParseInteger(string text, out bool isWhole)
    {
        var digits = IntegerPrefix().Match(text).ValueSpan;
        isWhole = !digits.IsEmpty && digits.Length == text.Length;
        if (digits.IsEmpty)
            return 0;
        if (Int128.TryParse(digits, CultureInfo.InvariantCulture, out var value))
            return value;
        if (digits[0] == '-')
            return Int128.MinValue;
        return Int128.MaxValue;
    }

    /// <summary>Splits the plain text of a number into its integer and the digits of its fraction.</summary>
    public static (Int128 Integer, string Fraction) SplitAtPoint(string number) =>
        (ParseInteger(number, out _), number.Split('.') is [_, var fraction] ? fraction : "");

    /// <summary>Returns the first six digits of a fraction.</summary>
    public static long MicrosecondsOf(string fraction) =>
        long.Parse(fraction.PadRight(SqlTime.MaxFsp, '0').AsSpan(0, SqlTime.MaxFsp), CultureInfo.InvariantCulture);

    /// <summary>
    /// Returns the number with which a string begins, with its fraction and exponent. It can be empty.
    /// </summary>
    public static string PrefixOf(string text) => RealPrefix().Match(text).Value;

    /// <param name="acceptsEmpty">True if an empty text is 0 without a warning.</param>
    public static double ParseReal(string text, bool acceptsEmpty, EvalContext context)
    {
        // TiDB and TiKV skip all of Unicode's spaces here, MySQL only those of ASCII.
        text = text.Trim();
        var match = RealPrefix().Match(text);
        if (match.Success ? match.Length < text.Length : text.Length > 0 || !acceptsEmpty)
            context.ReportTruncation("DOUBLE", text);
        var value = match.Success ? double.Parse(match.ValueSpan, CultureInfo.InvariantCulture) : 0;
        if (double.IsInfinity(value))
            context.ReportTruncation("DOUBLE", text);
        return Math.Clamp(value, double.MinValue, double.MaxValue);
    }

    /// <param name="problem">Null if the number is all of the text, and fits.</param>
    public static SqlDecimal ParseDecimal(string text, out SqlErrorCode? problem)
    {
        problem = SqlErrorCode.TruncatedWrongValue;
        if (DecimalPrefix().Match(text) is not { Success: true, Groups: var parts } match)
            return SqlDecimal.Zero;
        var integer = parts["integer"].Value;
        var fraction = parts["fraction"].Value;
        var rest = text[match.Length..];
        var room = (SqlDecimal.MaxWords - SqlDecimal.WordsOf(integer.Length)) * SqlDecimal.WordDigits;
        if (room < 0)
        {
            integer = integer[^SqlDecimal.MaxDigits..];
            fraction = "";
            problem = SqlErrorCode.OutOfRange;
        }
        else if (fraction.Length > room)
            fraction = fraction[..room];
        else
            problem = null;
        var sign = text[0] == '-' ? -1 : 1;
        var digits = integer + fraction;
        var exponent = Int128.Zero;
        var isWhole = rest.Length == 0;
        if (rest is ['e' or 'E', ..])
            exponent = ParseInteger(rest[1..].TrimStart(' ', '\t'), out isWhole);
        if (!isWhole)
            problem = SqlErrorCode.TruncatedWrongValue;
        if (exponent > ulong.MaxValue || exponent < -(Int128)ulong.MaxValue)
        {
            problem = SqlErrorCode.BadNumber;
            return SqlDecimal.Zero;
        }

        return exponent == 0 || problem == SqlErrorCode.OutOfRange
            ? SqlDecimal.Of(
                sign * BigInteger.Parse(digits, CultureInfo.InvariantCulture),
                fraction.Length,
                integer.Length
            )
            : PlacePoint(sign, digits, integer.Length + short.CreateSaturating(exponent), ref problem);
    }

    /// <summary>
    /// Returns the shortest digits that identify a number. Unlike MySQL, TiDB and TiKV write no exponent.
    /// </summary>
    public static string FormatPlain<T>(T value)
        where T : IFloatingPoint<T>
    {
        // A double that is cast to FLOAT can overflow. This is TiDB's text: TiKV writes "inf", and MySQL fails.
        if (T.IsInfinity(value))
            return T.IsNegative(value) ? "-Inf" : "+Inf";
        var sign = T.IsNegative(value) ? "-" : "";
        var text = T.Abs(value).ToString("R", CultureInfo.InvariantCulture);
        if (text.Split('E') is not [var mantissa, var exponent])
            return sign + text;
        var digits = mantissa.Replace(".", "");
        var point = 1 + int.Parse(exponent, CultureInfo.InvariantCulture);
        return sign
            + (
                point <= 0
                    ? $"0.{new string('0', -point)}{digits}"
                    : digits.PadRight(point, '0').Insert(point, ".").TrimEnd('.')
            );
    }

    /// <param name="point">The number of digits before the point. It may lie outside the digits.</param>
    private static SqlDecimal PlacePoint(int sign, string digits, int point, ref SqlErrorCode? problem)
    {
        point -= digits.Length - digits.TrimStart('0').Length;
        digits = digits.Trim('0');
        if (digits.Length == 0)
            return SqlDecimal.Zero;
        if (point > SqlDecimal.MaxDigits)
        {
            problem = SqlErrorCode.OutOfRange;
            return SqlDecimal.Limit(sign, SqlDecimal.MaxDigits, 0);
        }

        digits = digits.PadRight(Math.Max(point, 0), '0');
        var kept = Math.Min(
            digits.Length,
            point + (SqlDecimal.MaxWords - SqlDecimal.WordsOf(Math.Max(point, 0))) * SqlDecimal.WordDigits
        );
        if (kept < digits.Length)
            problem = SqlErrorCode.TruncatedWrongValue;
        if (kept <= 0)
            return SqlDecimal.Zero;
        var carry = kept < digits.Length && digits[kept] >= '5' ? 1 : 0;
        return SqlDecimal.Of(
            sign * (BigInteger.Parse(digits[..kept], CultureInfo.InvariantCulture) + carry),
            kept - point
        );
    }

    [GeneratedRegex("^[+-]?[0-9]+")]
    private static partial Regex IntegerPrefix();

    [GeneratedRegex(@"^[+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([eE][+-]?[0-9]+)?")]
    private static partial Regex RealPrefix();

    [GeneratedRegex(@"^[+-]?(?=\.?[0-9])(?<integer>[0-9]*)(\.(?<fraction>[0-9]*))?")]
    private static partial Regex DecimalPrefix();
}
