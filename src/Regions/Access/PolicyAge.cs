namespace TiKvActors.Regions.Access;

/// <summary>Tracks how long ago PD confirmed a node's policy. All times are monotonic. Thread-safe.</summary>
public sealed class PolicyAge(TimeSpan limit)
{
    private long _confirmedAtTicks = -limit.Ticks;

    public void Confirm(TimeSpan at) => Volatile.Write(ref _confirmedAtTicks, at.Ticks);

    public TimeSpan At(TimeSpan now) => now - TimeSpan.FromTicks(Volatile.Read(ref _confirmedAtTicks));

    /// <summary>Returns whether the policy is too old to go by. One that was never confirmed is.</summary>
    public bool IsStale(TimeSpan now) => At(now) >= limit;
}
