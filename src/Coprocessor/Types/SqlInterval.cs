using System.Globalization;
using System.Text.RegularExpressions;

namespace TiKvActors.Coprocessor.Types;

/// <summary>The value of an <c>INTERVAL</c>. TiDB's sums can wrap around; those of MySQL and TiKV don't.</summary>
/// <param name="Amount">Months or microseconds, as the unit says.</param>
/// <param name="Malformed">
/// The text, if it doesn't suit the unit. The caller reports it, and may still add the amount to a date.
/// </param>
internal sealed partial record SqlInterval(Int128 Amount, string? Malformed = null)
{
    /// <param name="type">The type of the value.</param>
    public static SqlInterval Parse(Datum value, SqlType type, IntervalUnit unit, EvalContext context)
    {
        var text = value.Kind switch
        {
            DatumKind.Real when type.Scale is >= 0 and <= SqlDecimal.MaxScale => value.Real.ToString(
                $"F{type.Scale}",
                CultureInfo.InvariantCulture
            ),
            DatumKind.Real => NumberText.FormatPlain(value.Real),
            DatumKind.Decimal when unit.IsCompound || unit.IsSecond =>
                $"{value.Decimal.Round(value.Decimal.DisplayScale)}",
            DatumKind.Decimal => $"{value.Decimal.Round(0)}",
            DatumKind.String when !unit.IsCompound => NumberIn(context.TextOf(value), unit, context),
            _ => context.TextOf(value),
        };
        return unit.IsCompound ? ParseFields(text, unit) : ParseNumber(text, unit);
    }

    /// <summary>
    /// Returns the number with which a string begins. Only seconds can have a fraction or an exponent.
    /// </summary>
    private static string NumberIn(string text, IntervalUnit unit, EvalContext context)
    {
        if (unit.IsSecond)
        {
            var seconds = NumberText.ParseDecimal(Utf8Text.TrimAscii(text), out var problem);
            if (problem is not null)
                context.ReportTruncation("DECIMAL", text);
            return seconds.ToString();
        }

        var count = NumberText.ParseInteger(text.Trim(), out var isWhole);
        if (!isWhole)
            context.ReportTruncation("DECIMAL", text);
        return count.ToString(CultureInfo.InvariantCulture);
    }

    private static SqlInterval ParseNumber(string text, IntervalUnit unit)
    {
        var (integer, fraction) = NumberText.SplitAtPoint(text);
        Int128 count = long.CreateSaturating(integer);
        var sign = text.StartsWith('-') ? -1 : 1;
        var malformed = count == integer ? null : text;
        if (unit.IsSecond)
            return new(count * unit.Fields[0] + sign * NumberText.MicrosecondsOf(fraction), malformed);
        // Only a double still has a fraction here. TiDB and TiKV report it; MySQL rounds silently.
        if (fraction is [>= '5', ..])
            count += sign;
        return new(count * unit.Fields[0], fraction.Length > 0 ? text : malformed);
    }

    /// <summary>Reads numbers between any other characters. If there are too few, they are the last fields.</summary>
    private static SqlInterval ParseFields(string text, IntervalUnit unit)
    {
        var numbers = new List<string>();
        foreach (var match in Digits().EnumerateMatches(text))
        {
            if (numbers.Count == unit.Fields.Length)
                return new(0, Malformed: text);
            numbers.Add(text.Substring(match.Index, match.Length));
        }

        if (unit.EndsWithMicroseconds && numbers.Count > 0)
            numbers[^1] = numbers[^1].PadRight(SqlTime.MaxFsp, '0');
        var amount = Int128.Zero;
        string? malformed = null;
        foreach (var (digits, size) in numbers.Zip(unit.Fields[^numbers.Count..]))
        {
            var count = NumberText.ParseInteger(digits, out _);
            if (count > long.MaxValue)
                malformed = text;
            amount += Int128.Min(count, long.MaxValue) * size;
        }

        return new(text.TrimStart().StartsWith('-') ? -amount : amount, malformed);
    }

    [GeneratedRegex("[0-9]+")]
    private static partial Regex Digits();
}
