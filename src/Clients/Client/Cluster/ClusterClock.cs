using TiKvActors.Protocol;

namespace TiKvActors.Client;

/// <summary>
/// Converts between a cluster's timestamps and wall-clock time. The milliseconds in a timestamp are not enough for
/// that: timestamps never go back, so they stay ahead once a clock was ahead. Immutable.
/// </summary>
public sealed class ClusterClock
{
    internal ClusterClock(Timeline timeline, long time)
    {
        Timeline = timeline;
        Time = DateTimeOffset.FromUnixTimeMilliseconds(time);
    }

    /// <summary>The cluster's wall-clock time when the clock was read.</summary>
    public DateTimeOffset Time { get; }

    internal Timeline Timeline { get; }

    /// <summary>Returns the cluster's wall-clock time when it issued a timestamp.</summary>
    public DateTimeOffset TimeOf(ulong timestamp) =>
        DateTimeOffset.FromUnixTimeMilliseconds(Timeline.TimeOf(timestamp));

    /// <summary>
    /// Returns the timestamp of a wall-clock time, for a snapshot, a flashback or <see cref="WatchCursor.At"/>.
    /// </summary>
    /// <exception cref="InvalidRequestException">
    /// The moment is not certain, for example because the clock was changed since.
    /// </exception>
    public ulong TimestampAt(DateTimeOffset time) => TimestampAt(Timeline, time);

    internal static ulong TimestampAt(Timeline timeline, DateTimeOffset time)
    {
        var milliseconds = time.ToUnixTimeMilliseconds();
        var (timestamp, doubt) = timeline.Find(milliseconds);
        return doubt is null
            ? timestamp
            : throw new InvalidRequestException(
                $"cannot tell which moment {Timeline.TextOf(milliseconds)} was: {doubt}. "
                    + "Give another time, or a timestamp. "
                    + $"The cluster's clock, right or wrong, showed that time near timestamp {timestamp}"
            );
    }
}
