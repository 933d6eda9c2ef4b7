namespace TiKvActors.Regions;

/// <summary>
/// The wall-clock time on which most nodes agree. That is the machine's own clock, unless that clock disagrees: then
/// the time that was last agreed continues by the monotonic clock. So a clock that jumps is ignored from the first
/// moment. Thread-safe.
/// </summary>
internal sealed class ClusterWallClock(TimeProvider machine) : TimeProvider
{
    /// <summary>Clocks that differ by no more than this agree.</summary>
    public static readonly TimeSpan Tolerance = TimeSpan.FromSeconds(1);

    private volatile Reading? _agreed;

    /// <summary>What a clock showed at a timestamp of this machine's monotonic clock.</summary>
    public sealed record Reading(DateTimeOffset Time, long At);

    public override long TimestampFrequency => machine.TimestampFrequency;

    public override long GetTimestamp() => machine.GetTimestamp();

    public override DateTimeOffset GetUtcNow()
    {
        var own = machine.GetUtcNow();
        if (_agreed is not { } reading)
            return own;
        var agreed = reading.Time + GetElapsedTime(reading.At);
        return Agree(own, agreed) ? own : agreed;
    }

    /// <summary>
    /// Adopts the median clock if most clocks, and at least two, agree with it. Otherwise the last agreement stays.
    /// </summary>
    public void Compare(IEnumerable<Reading> others)
    {
        var now = GetTimestamp();
        var times = others
            .Select(other => other.Time + GetElapsedTime(other.At, now))
            .Append(machine.GetUtcNow())
            .Order()
            .ToList();
        var middle = times[times.Count / 2];
        if (times.Count(time => Agree(time, middle)) > Math.Max(1, times.Count / 2))
            _agreed = new Reading(middle, now);
    }

    /// <summary>Goes back to the machine's clock, because there is no other node.</summary>
    public void Forget() => _agreed = null;

    private static bool Agree(DateTimeOffset a, DateTimeOffset b) => (a - b).Duration() <= Tolerance;
}
