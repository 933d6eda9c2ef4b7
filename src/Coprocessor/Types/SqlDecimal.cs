using System.Globalization;
using System.Numerics;

namespace TiKvActors.Coprocessor.Types;

/// <summary>
/// An exact decimal number with MySQL's rules. MySQL computes in words of nine digits, and has nine words for both
/// sides of the point. That shows in results: 1 / 3 is 0.333333333 in further calculations, and only displayed as
/// 0.3333.
/// </summary>
/// <param name="Coefficient">The digits, with the fraction filled up to whole words.</param>
/// <param name="Scale">The number of fractional digits.</param>
/// <param name="DisplayScale">The number of fractional digits that a client sees.</param>
/// <param name="Width">
/// The number of digits reserved before the point. It decides how many words are left for the fraction.
/// </param>
internal sealed record SqlDecimal(BigInteger Coefficient, int Scale, int DisplayScale, int Width)
    : IComparable<SqlDecimal>
{
    public const int WordDigits = 9;
    public const int MaxWords = 9;
    public const int MaxDigits = MaxWords * WordDigits;
    public const int MaxScale = 30;

    private static readonly BigInteger[] _powers =
    [
        .. Enumerable.Range(0, 3 * MaxDigits).Select(n => BigInteger.Pow(10, n)),
    ];

    public static SqlDecimal Zero { get; } = ZeroOf(0);

    public int Sign => Coefficient.Sign;

    /// <summary>
    /// True for a negative product that is too small to have any digits. TiDB and TiKV keep its sign; MySQL doesn't.
    /// </summary>
    public bool IsNegativeZero { get; private init; }

    public bool IsNegative => Sign < 0 || IsNegativeZero;

    public int FractionWords => WordsOf(Scale);

    /// <summary>The number of digits before the point, without leading zeros.</summary>
    public int IntegerDigits => Math.Max(0, DigitsOf(Coefficient) - FractionWords * WordDigits);

    public BigInteger IntegerPart => WithFractionWords(0);

    public static BigInteger PowerOfTen(int exponent) => _powers[exponent];

    public static int WordsOf(int digits) => (digits + WordDigits - 1) / WordDigits;

    public static SqlDecimal Of(BigInteger integer) =>
        new(integer, 0, 0, Math.Max(1, WordsOf(DigitsOf(integer))) * WordDigits);

    /// <summary>Returns the number whose last <paramref name="scale"/> digits are its fraction.</summary>
    public static SqlDecimal Of(BigInteger digits, int scale, int width = 0) =>
        new(
            digits * _powers[WordsOf(scale) * WordDigits - scale],
            scale,
            scale,
            Math.Max(width, DigitsOf(digits) - scale)
        );

    /// <summary>Returns the number of a precision and a sign that is farthest from zero.</summary>
    public static SqlDecimal Limit(int sign, int integerDigits, int scale)
    {
        scale = Math.Min(scale, (MaxWords - WordsOf(integerDigits)) * WordDigits);
        return Of(sign * (_powers[integerDigits + scale] - 1), scale);
    }

    public SqlDecimal Negate() => this with { Coefficient = -Coefficient, IsNegativeZero = false };

    /// <exception cref="SqlException">The sum has too many digits.</exception>
    public SqlDecimal Add(SqlDecimal other) => Combine(other, isDifference: IsNegative != other.IsNegative);

    /// <inheritdoc cref="Add"/>
    public SqlDecimal Subtract(SqlDecimal other) =>
        Combine(other.Negate(), isDifference: IsNegative == other.IsNegative);

    /// <exception cref="SqlException">The product has too many digits before the point.</exception>
    public SqlDecimal Multiply(SqlDecimal other)
    {
        var room = MaxWords - WordsOf(Width + other.Width);
        if (room < 0)
            throw SqlException.OutOfRange("DECIMAL", $"({this} * {other})");
        // If the fraction doesn't fit, both factors lose words before they are multiplied.
        var (shorter, longer) = FractionWords <= other.FractionWords ? (this, other) : (other, this);
        var words = Math.Min(room, FractionWords + other.FractionWords);
        var kept = shorter.FractionWords - (FractionWords + other.FractionWords - words) / 2;
        var product = shorter.WithFractionWords(kept) * longer.WithFractionWords(words - kept);
        var displayScale = Math.Min(DisplayScale + other.DisplayScale, MaxScale);
        if (product.IsZero && IsNegative != other.IsNegative)
            return ZeroOf(displayScale);
        var scale = Math.Min(Math.Min(Scale + other.Scale, MaxScale + 1), words * WordDigits);
        var integerWords = Math.Max(Math.Sign(Width + other.Width), WordsOf(DigitsOf(product)) - words);
        var digits = Shift(product, WordsOf(scale) - words);
        return new(digits, scale, displayScale, integerWords * WordDigits)
        {
            IsNegativeZero = product.Sign < 0 && digits.IsZero,
        };
    }

    /// <param name="divisor">Not zero.</param>
    /// <param name="moreDigits">
    /// How many fractional digits the quotient has at least, beyond those of the operands.
    /// </param>
    /// <param name="isTruncated">True if there was no space for them.</param>
    /// <exception cref="SqlException">The quotient has too many digits before the point.</exception>
    public SqlDecimal Divide(SqlDecimal divisor, int moreDigits, out bool isTruncated)
    {
        var displayScale = Math.Min(DisplayScale + moreDigits, MaxScale);
        var wanted = Math.Max(FractionWords + divisor.FractionWords, WordsOf(Scale + divisor.Scale + moreDigits));
        var computed = Math.Min(wanted, MaxWords);
        var quotient = WithFractionWords(computed + divisor.FractionWords) / divisor.Coefficient;
        var width = Math.Max(0, DigitsOf(quotient) - computed * WordDigits);
        // MySQL reserves the quotient's words by looking only at the first word of each operand.
        var a = FirstWord();
        var b = divisor.FirstWord();
        var words = Math.Min(computed, MaxWords - (a.Position - b.Position + (a.Value >= b.Value ? 1 : 0)));
        isTruncated = Sign != 0 && words < wanted;
        if (Sign == 0)
            return ZeroOf(displayScale);
        if (words < 0)
            throw SqlException.OutOfRange("DECIMAL", $"({this} / {divisor})");
        return new(Shift(quotient, words - computed), words * WordDigits, displayScale, width);
    }

    /// <param name="divisor">Not zero.</param>
    public SqlDecimal Remainder(SqlDecimal divisor)
    {
        var scale = Math.Max(Scale, divisor.Scale);
        var displayScale = Math.Max(DisplayScale, divisor.DisplayScale);
        var rest = new SqlDecimal(
            WithFractionWords(WordsOf(scale)) % divisor.WithFractionWords(WordsOf(scale)),
            scale,
            displayScale,
            0
        );
        return Sign == 0 ? ZeroOf(displayScale) : rest with { Width = rest.IntegerDigits };
    }

    /// <summary>
    /// Rounds half away from zero, or appends zeros. The result has a smaller scale if there is no space for this one.
    /// </summary>
    public SqlDecimal Round(int scale)
    {
        scale = Math.Min(scale, (MaxWords - WordsOf(Width)) * WordDigits);
        if (scale >= Scale)
            return new(WithFractionWords(WordsOf(scale)), scale, scale, Width);
        var unit = _powers[FractionWords * WordDigits - scale];
        return Of((Coefficient + Sign * (unit >> 1)) / unit, scale, Width);
    }

    /// <summary>Rounds to an integer: up if the direction is 1, down if it is -1.</summary>
    public BigInteger RoundToward(int direction)
    {
        var (integer, fraction) = BigInteger.DivRem(Coefficient, _powers[FractionWords * WordDigits]);
        return fraction.Sign == direction ? integer + direction : integer;
    }

    public int CompareTo(SqlDecimal? other)
    {
        var words = Math.Max(FractionWords, other!.FractionWords);
        if (IsNegative == other.IsNegative)
            return WithFractionWords(words).CompareTo(other.WithFractionWords(words));
        if (IsNegative)
            return -1;
        return 1;
    }

    public double ToDouble() => double.Parse(ToString(), CultureInfo.InvariantCulture);

    public override string ToString()
    {
        var fraction = FractionWords * WordDigits;
        var digits = BigInteger.Abs(Coefficient).ToString(CultureInfo.InvariantCulture).PadLeft(fraction + 1, '0');
        return $"{(IsNegative ? "-" : "")}{digits[..^fraction]}{(Scale > 0 ? "." : "")}{digits.AsSpan(digits.Length - fraction, Scale)}";
    }

    private static SqlDecimal ZeroOf(int scale) => new(0, scale, scale, 0);

    private static int DigitsOf(BigInteger value)
    {
        value = BigInteger.Abs(value);
        var digits = (int)(value.GetBitLength() * 3 / 10);
        while (value >= _powers[digits])
            digits++;
        return digits;
    }

    private static BigInteger Shift(BigInteger value, int words)
    {
        if (words == 0)
            return value;
        if (words > 0)
            return value * _powers[words * WordDigits];
        return value / _powers[-words * WordDigits];
    }

    private BigInteger WithFractionWords(int words) => Shift(Coefficient, words - FractionWords);

    /// <summary>Returns the first word that isn't zero. The one just before the point has position 1.</summary>
    private (BigInteger Value, int Position) FirstWord()
    {
        var words = WordsOf(DigitsOf(Coefficient));
        return (BigInteger.Abs(Shift(Coefficient, 1 - words)), words - FractionWords);
    }

    /// <param name="isDifference">True if the magnitudes are subtracted.</param>
    private SqlDecimal Combine(SqlDecimal other, bool isDifference)
    {
        var scale = Math.Max(Scale, other.Scale);
        var displayScale = Math.Max(DisplayScale, other.DisplayScale);
        var fractionWords = WordsOf(scale);
        var sum = WithFractionWords(fractionWords) + other.WithFractionWords(fractionWords);
        if (isDifference && sum.IsZero)
            return ZeroOf(displayScale);
        var words = WordsOf(isDifference ? Math.Max(IntegerDigits, other.IntegerDigits) : Math.Max(Width, other.Width));
        // MySQL reserves a word for the carry whenever the first words leave one possible.
        if (
            !isDifference
            && DigitsOf(sum) >= (words + fractionWords) * WordDigits
            && BigInteger.Abs(WithFractionWords(1 - words) + other.WithFractionWords(1 - words))
                >= _powers[WordDigits] - 1
        )
            words++;
        if (words > MaxWords)
            throw SqlException.OutOfRange("DECIMAL", $"({this} + {other})");
        if (words + fractionWords > MaxWords)
            throw new SqlException(SqlErrorCode.DataTruncated, $"Data truncated in '({this} + {other})'");
        return new(sum, scale, displayScale, words * WordDigits);
    }
}
