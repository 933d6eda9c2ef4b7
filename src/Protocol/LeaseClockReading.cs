namespace TiKvActors.Protocol;

/// <summary>
/// A reading of both clocks of a machine, for the holder of a lease. The monotonic clock stops advancing while the
/// machine is suspended, and the wall clock can move backwards, so the holder uses the longer of the two elapsed times.
/// A node that waits for another node's lease to expire must use only the monotonic clock.
/// </summary>
/// <param name="Wall">The machine's own wall clock. The time on which the nodes agree would hide a suspension.</param>
internal readonly record struct LeaseClockReading(TimeSpan Monotonic, DateTimeOffset Wall)
{
    public static LeaseClockReading Read(TimeProvider time) => new(time.GetElapsedTime(0), time.GetUtcNow());

    /// <summary>Returns the time since an earlier reading, by the clock that has advanced more.</summary>
    public TimeSpan Since(LeaseClockReading earlier)
    {
        var monotonic = Monotonic - earlier.Monotonic;
        var wall = Wall - earlier.Wall;
        return wall > monotonic ? wall : monotonic;
    }
}
