using System.Globalization;
using TiKvActors.Client;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Host.Commands.Common;

/// <summary>Parses a past point in time.</summary>
internal static class PastTimeParser
{
    public const string Forms =
        "an age such as 5m, a time with its zone such as 2026-12-28T09:30:00Z, or a timestamp from 'ctl tso'";

    /// <summary>Smaller numbers are not timestamps of a cluster, but perhaps Unix seconds.</summary>
    private const ulong MinTimestamp = 1ul << 56;

    private static readonly string[] _formats = ["yyyy-MM-dd'T'HH:mm:ss.FFFFFFFzzz", "yyyy-MM-dd HH:mm:ss.FFFFFFFzzz"];

    private static readonly TimeSpan _maxClockDifference = TimeSpan.FromSeconds(2);

    /// <exception cref="CommandException">
    /// The text has none of the <see cref="Forms"/>, or is in the future.
    /// </exception>
    public static async Task<ulong> ParseAsync(
        string option,
        string text,
        TikvClient client,
        CancellationToken cancellation
    )
    {
        if (TryParseTimestamp(text) is not { } timestamp)
        {
            var (time, clock) = await ParseTimeAsync(option, text, client, cancellation);
            timestamp = clock.TimestampAt(time);
        }

        var now = await client.Admin.GetTimestampAsync(cancellation);
        return timestamp > now
            ? throw new CommandException(ExitCode.BadUsage, $"{option} {text}: that is in the future")
            : timestamp;
    }

    public static ulong? TryParseTimestamp(string text) =>
        ulong.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var number) && number >= MinTimestamp
            ? number
            : null;

    /// <summary>Reads an age or a wall-clock time, which may also be in the future.</summary>
    public static async Task<(DateTimeOffset Time, ClusterClock Clock)> ParseTimeAsync(
        string option,
        string text,
        TikvClient client,
        CancellationToken cancellation
    )
    {
        var askedAt = DateTimeOffset.UtcNow;
        var clock = await client.GetClockAsync(cancellation);
        var earliest = clock.TimeOf(MinTimestamp);
        if (!text.All(char.IsAsciiDigit) && Durations.TryParse(text) is { } age && age <= clock.Time - earliest)
            return (clock.Time - age, clock);
        var zoned = text.Replace("Z", "+00:00", StringComparison.Ordinal);
        if (
            !DateTimeOffset.TryParseExact(
                zoned,
                _formats,
                CultureInfo.InvariantCulture,
                DateTimeStyles.None,
                out var time
            )
            || time < earliest
        )
            throw new CommandException(ExitCode.BadUsage, $"{option} {text}: must be {Forms}");
        if (clock.Time < askedAt - _maxClockDifference || clock.Time > DateTimeOffset.UtcNow + _maxClockDifference)
        {
            throw new CommandException(
                ExitCode.Failed,
                $"{option} {text}: the cluster's clock shows {clock.Time:u}, but this machine's clock {askedAt:u}. "
                    + "Correct the wrong one, or give an age or a timestamp"
            );
        }

        return (time, clock);
    }
}
