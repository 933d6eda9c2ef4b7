using System.Runtime.Serialization;
using Google.Protobuf;
using TiKvActors.Protocol;

namespace TiKvActors.Client;

/// <summary>
/// Converts between a cluster's timestamps and wall-clock time. The milliseconds in a timestamp are not enough for
/// that: timestamps never go back, so they stay ahead once a clock was ahead. Immutable.
/// </summary>
[DataContract]
public sealed class ClusterClock
{
    /// <summary>Encoded, because Akka's serializers can't copy a protobuf message inside another object.</summary>
    [DataMember]
    private readonly byte[] _timeline = [];

    internal ClusterClock(Timeline timeline, long time)
    {
        _timeline = timeline.ToByteArray();
        Time = DateTimeOffset.FromUnixTimeMilliseconds(time);
    }

    /// <summary>For Akka's default serializer.</summary>
    private ClusterClock() { }

    /// <summary>The cluster's wall-clock time when the clock was read.</summary>
    [DataMember]
    public DateTimeOffset Time { get; private init; }

    internal Timeline Timeline => Timeline.Parser.ParseFrom(_timeline);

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
