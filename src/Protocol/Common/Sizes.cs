using System.Globalization;
using System.Text.RegularExpressions;

namespace TiKvActors.Protocol.Common;

/// <summary>Reads and writes numbers of bytes with a unit.</summary>
internal static partial class Sizes
{
    private static readonly string[] _units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];

    /// <summary>Converts a size to the largest unit that it fills.</summary>
    public static (double Count, string Unit) Scale(double bytes)
    {
        var power = Math.Clamp(Math.ILogB(bytes) / 10, 0, _units.Length - 1);
        return (bytes / Math.Pow(1024, power), _units[power]);
    }

    /// <summary>Writes a rounded size for display, such as 1.5 GiB.</summary>
    public static string Text(double bytes)
    {
        var (count, unit) = Scale(bytes);
        return string.Create(CultureInfo.InvariantCulture, $"{count:0.#} {unit}");
    }

    /// <summary>Writes a size in the largest unit that divides it, such as 1536MiB.</summary>
    public static string ExactText(long bytes)
    {
        var power = bytes == 0 ? 0 : (int)long.TrailingZeroCount(bytes) / 10;
        return $"{bytes >> (10 * power)}{_units[power]}";
    }

    /// <summary>Reads a size such as 50MiB or 1.5GB, or a rate such as 50MiB/s.</summary>
    /// <returns>Null if the text is something else.</returns>
    public static long? TryParse(string text)
    {
        if (Size().Match(text) is not { Success: true, Groups: var parts })
            return null;
        var power = Array.FindIndex(_units, unit => unit[0] == char.ToUpperInvariant(parts["unit"].Value[0]));
        var count = double.Parse(parts["count"].Value, CultureInfo.InvariantCulture);
        var bytes = count * Math.Pow(parts["binary"].Success ? 1024 : 1000, power);
        return power >= 0 && bytes < long.MaxValue ? (long)bytes : null;
    }

    [GeneratedRegex(
        @"\A(?<count>[0-9]+(\.[0-9]+)?)\s*(?<unit>([KMGTPE](?<binary>i)?)?B)(/s)?\z",
        RegexOptions.IgnoreCase | RegexOptions.CultureInvariant
    )]
    private static partial Regex Size();
}
