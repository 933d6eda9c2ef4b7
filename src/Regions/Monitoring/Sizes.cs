using System.Globalization;

namespace TiKvActors.Regions.Monitoring;

/// <summary>Writes numbers of bytes for people.</summary>
public static class Sizes
{
    private static readonly string[] _units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

    public static string Text(double bytes)
    {
        var unit = bytes < 1 ? 0 : Math.Min((int)Math.Log(bytes, 1024), _units.Length - 1);
        return string.Create(CultureInfo.InvariantCulture, $"{bytes / Math.Pow(1024, unit):0.#} {_units[unit]}");
    }
}
