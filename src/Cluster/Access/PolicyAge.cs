using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Access;

/// <summary>Tracks how long ago PD confirmed a node's policy. Thread-safe.</summary>
internal sealed class PolicyAge(TimeSpan limit)
{
    private volatile Confirmation? _last;

    /// <param name="age">How long before <paramref name="now"/> PD confirmed the policy.</param>
    public void Confirm(LeaseClockReading now, TimeSpan age = default) => _last = new Confirmation(now, age);

    public TimeSpan At(LeaseClockReading now) => _last is { } last ? last.Age + now.Since(last.NotedAt) : limit;

    /// <summary>Returns whether the policy is too old to use. One that was never confirmed is.</summary>
    public bool IsStale(LeaseClockReading now) => At(now) >= limit;

    private sealed record Confirmation(LeaseClockReading NotedAt, TimeSpan Age);
}
