using System.Globalization;
using TiKvActors.Protocol;

namespace TiKvActors.Client;

/// <summary>A place in the history of a cluster's transactional keys, from which a watch resumes. Store it as its text.</summary>
public readonly record struct WatchCursor
{
    internal WatchCursor(ulong clusterId, ulong timestamp, ulong startTimestamp) =>
        (ClusterId, Timestamp, StartTimestamp) = (clusterId, timestamp, startTimestamp);

    /// <summary>The commit timestamp up to which changes were delivered.</summary>
    public ulong Timestamp { get; }

    /// <summary>The time of <see cref="Timestamp"/>, by PD's clock.</summary>
    public DateTimeOffset Time => DateTimeOffset.FromUnixTimeMilliseconds(TimestampLayout.Physical((long)Timestamp));

    /// <summary>0 if the cursor fits any cluster.</summary>
    internal ulong ClusterId { get; }

    /// <summary>Transactions can share a commit timestamp. If not 0, only those that began up to this timestamp were delivered.</summary>
    internal ulong StartTimestamp { get; }

    /// <summary>Returns the place after all commits up to a timestamp, such as that of a snapshot.</summary>
    public static WatchCursor At(ulong timestamp) => new(0, timestamp, 0);

    /// <summary>Returns the place before the commits from a time on, by PD's clock.</summary>
    public static WatchCursor At(DateTimeOffset time) =>
        At((ulong)TimestampLayout.Compose(Math.Clamp(time.ToUnixTimeMilliseconds(), 1, TimestampLayout.PhysicalCount - 1), 0) - 1);

    /// <summary>Reads the result of <see cref="ToString"/>.</summary>
    /// <exception cref="FormatException">The text is something else.</exception>
    public static WatchCursor Parse(string text) =>
        TryParse(text, out var cursor) ? cursor : throw new FormatException($"\"{text}\" is not the cursor of a watch");

    /// <summary>Reads the result of <see cref="ToString"/>.</summary>
    /// <returns>False if the text is something else.</returns>
    public static bool TryParse(string? text, out WatchCursor cursor)
    {
        var numbers = Array.ConvertAll(
            (text ?? "").Split('.'),
            part => ulong.TryParse(part, NumberStyles.None, CultureInfo.InvariantCulture, out var n) ? n : (ulong?)null);
        // The cluster comes last, so that a text that was cut short is refused.
        if (numbers is [{ } commit and <= long.MaxValue, { } start, { } cluster] && start <= commit)
        {
            cursor = new WatchCursor(cluster, commit, start);
            return true;
        }

        cursor = default;
        return false;
    }

    /// <summary>Returns the cursor as three numbers with dots between them.</summary>
    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{Timestamp}.{StartTimestamp}.{ClusterId}");
}
