using System.Globalization;
using System.Text.RegularExpressions;

namespace TiKvActors.Protocol.Common;

/// <summary>Compares durations, and reads and writes them as Go does, but also with days: 500ms, 1h30m, 7d.</summary>
internal static partial class Durations
{
    private const double MaxTicks = 1e6 * TimeSpan.TicksPerDay;

    private static readonly (string Name, long Ticks)[] _units =
    [
        ("ms", TimeSpan.TicksPerMillisecond),
        ("s", TimeSpan.TicksPerSecond),
        ("m", TimeSpan.TicksPerMinute),
        ("h", TimeSpan.TicksPerHour),
        ("d", TimeSpan.TicksPerDay),
    ];

    public static TimeSpan Min(TimeSpan a, TimeSpan b) => a < b ? a : b;

    public static TimeSpan Max(TimeSpan a, TimeSpan b) => a > b ? a : b;

    /// <summary>Returns what is left of a wait, which may be infinite. It is never negative otherwise.</summary>
    public static TimeSpan Remaining(TimeSpan wait, TimeSpan elapsed) =>
        wait == Timeout.InfiniteTimeSpan ? wait : Max(wait - elapsed, TimeSpan.Zero);

    /// <summary>Writes a time in the largest unit that divides it, or else in whole milliseconds.</summary>
    public static string Text(TimeSpan time)
    {
        if (time == TimeSpan.Zero)
            return "0s";
        var (name, ticks) = _units.LastOrDefault(unit => time.Ticks % unit.Ticks == 0, _units[0]);
        return $"{time.Ticks / ticks}{name}";
    }

    /// <returns>Null if the text is something else.</returns>
    public static TimeSpan? TryParse(string text)
    {
        if (Duration().Match(text) is not { Success: true, Groups: var parts })
            return null;
        var ticks = 0.0;
        foreach (var (count, unit) in parts["count"].Captures.Zip(parts["unit"].Captures))
            ticks += double.Parse(count.Value, CultureInfo.InvariantCulture) * TicksOf(unit.Value);
        return ticks < MaxTicks ? TimeSpan.FromTicks((long)Math.Round(ticks)) : null;
    }

    private static double TicksOf(string name) =>
        name switch
        {
            "ns" => 1.0 / TimeSpan.NanosecondsPerTick,
            "us" or "µs" => TimeSpan.TicksPerMicrosecond,
            _ => _units.Single(unit => unit.Name == name).Ticks,
        };

    [GeneratedRegex(@"\A((?<count>[0-9]+(\.[0-9]*)?|\.[0-9]+)\s*(?<unit>ns|us|µs|ms|s|m|h|d))+\z")]
    private static partial Regex Duration();
}
