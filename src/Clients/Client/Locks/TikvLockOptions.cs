namespace TiKvActors.Client.Locks;

/// <summary>The options of a <see cref="TikvLockProvider"/>. Later changes have no effect. Not thread-safe.</summary>
public sealed record TikvLockOptions
{
    /// <summary>The prefix of the locks' transactional keys. The rest of a key is the lock's name.</summary>
    public string KeyPrefix { get; set; } = "locks/";

    /// <summary>
    /// What others see as the holder of a lock, or as the leader. It need not be unique. The default is MACHINE:PID.
    /// </summary>
    public string Owner { get; set; } = $"{Environment.MachineName}:{Environment.ProcessId}";

    /// <summary>How long a lock stays taken after its last renewal, by PD's time. From a second to a day.</summary>
    public TimeSpan LeaseDuration { get; set; } = TimeSpan.FromSeconds(30);

    /// <summary>
    /// How often a holder renews its lease. A holder whose renewals fail also gives up this long before the lease ends.
    /// Must be less than half of <see cref="LeaseDuration"/>. Null: a sixth of it.
    /// </summary>
    public TimeSpan? RenewalInterval { get; set; }

    /// <summary>The timers and the clocks, for tests. The wall clock need not agree with the cluster's.</summary>
    public TimeProvider TimeProvider { get; set; } = TimeProvider.System;

    internal TimeSpan Renewal => RenewalInterval ?? LeaseDuration / 6;

    /// <exception cref="ArgumentOutOfRangeException">A time is out of its range.</exception>
    internal void Validate()
    {
        ArgumentNullException.ThrowIfNull(KeyPrefix);
        ArgumentNullException.ThrowIfNull(Owner);
        ArgumentOutOfRangeException.ThrowIfLessThan(LeaseDuration, TimeSpan.FromSeconds(1));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(LeaseDuration, TimeSpan.FromDays(1));
        ArgumentOutOfRangeException.ThrowIfLessThan(Renewal, TimeSpan.FromMilliseconds(10), nameof(RenewalInterval));
        ArgumentOutOfRangeException.ThrowIfGreaterThanOrEqual(Renewal, LeaseDuration / 2, nameof(RenewalInterval));
    }
}
