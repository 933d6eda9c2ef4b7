using System.Globalization;
using TiKvActors.Client;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands;

/// <summary>Reads a moment in the cluster's past.</summary>
internal static class PastTimes
{
    public const string Forms = "an age such as 5m, a time with its zone such as 2026-12-28T09:30:00Z, or a timestamp from 'ctl tso'";

    /// <summary>Smaller numbers are not timestamps of a cluster, but perhaps seconds since 1970.</summary>
    private const ulong MinTimestamp = 1ul << 56;

    private static readonly string[] _formats = ["yyyy-MM-dd'T'HH:mm:ss.FFFFFFFzzz", "yyyy-MM-dd HH:mm:ss.FFFFFFFzzz"];

    /// <returns>The timestamp.</returns>
    /// <exception cref="CommandException">The text has none of the <see cref="Forms"/>, or is in the future.</exception>
    public static async Task<ulong> ParseAsync(string option, string text, TikvClient client, CancellationToken cancellation)
    {
        var now = await client.Admin.GetTimestampAsync(cancellation);
        var timestamp = Parse(option, text, now);
        return timestamp > now ? throw new CommandException(ExitCode.BadUsage, $"{option} {text}: that is in the future") : timestamp;
    }

    /// <summary>Reads a time that may also be after <paramref name="now"/>.</summary>
    public static ulong Parse(string option, string text, ulong now)
    {
        var zoned = text.Replace("Z", "+00:00", StringComparison.Ordinal);
        var timestamp = ulong.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var given) ? given
            : Durations.TryParse(text) is { } age ? At(TimestampLayout.Physical((long)now) - (long)age.TotalMilliseconds)
            : DateTimeOffset.TryParseExact(zoned, _formats, CultureInfo.InvariantCulture, DateTimeStyles.None, out var time)
                ? At(time.ToUnixTimeMilliseconds())
            : 0;
        return timestamp < MinTimestamp ? throw new CommandException(ExitCode.BadUsage, $"{option} {text}: must be {Forms}") : timestamp;

        static ulong At(long milliseconds) =>
            (ulong)TimestampLayout.Compose(Math.Clamp(milliseconds, 0, TimestampLayout.PhysicalCount - 1), 0);
    }
}
