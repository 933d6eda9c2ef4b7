using System.Globalization;
using System.Text.RegularExpressions;

namespace TiKvActors.Host.Commands;

/// <summary>Reads sizes, such as 50MiB or 1.5GB.</summary>
internal static partial class ByteSizes
{
    /// <returns>Null if the text is something else.</returns>
    public static long? TryParse(string text)
    {
        if (Size().Match(text) is not { Success: true, Groups: var parts })
            return null;
        var power = "KMGT".IndexOf(parts["unit"].Value, StringComparison.OrdinalIgnoreCase) + 1;
        var unit = Math.Pow(parts["binary"].Success ? 1024 : 1000, power);
        return (long)(double.Parse(parts["count"].Value, CultureInfo.InvariantCulture) * unit);
    }

    [GeneratedRegex(
        @"\A(?<count>[0-9]{1,7}(\.[0-9]+)?) ?(?<unit>[KMGT])(?<binary>i)?B(/s)?\z",
        RegexOptions.IgnoreCase
    )]
    private static partial Regex Size();
}
