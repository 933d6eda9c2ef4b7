namespace TiKvActors.Protocol.Routing;

/// <summary>The reason for a retry. Each reason has its own backoff.</summary>
internal enum BackoffKind
{
    /// <summary>The region cache was outdated. PD or the store may not be up to date yet, either.</summary>
    RegionMiss,

    /// <summary>The region has no known leader, probably because of an election.</summary>
    NoLeader,

    /// <summary>The peer cannot serve for the moment: merging, catching up, waiting for a read index.</summary>
    NotReady,

    ServerIsBusy,

    /// <summary>A store did not respond or could not be reached.</summary>
    Unreachable,

    /// <summary>No PD endpoint answered.</summary>
    Pd,

    /// <summary>Another transaction holds a lock or has written the same key.</summary>
    Contention,
}

/// <summary>
/// Computes the delays between the attempts of one call. Each kind of failure has its own exponential backoff. Half of
/// each delay is random jitter, so that callers that failed together do not retry together. Compare client-go's
/// config/retry.
/// </summary>
internal sealed class Backoff(Func<double> random)
{
    private readonly int[] _steps = new int[Enum.GetValues<BackoffKind>().Length];

    /// <param name="atLeast">The minimum delay that the server has requested.</param>
    public TimeSpan Next(BackoffKind kind, TimeSpan atLeast = default)
    {
        var (first, growth, cap) = Curve(kind);
        var full = Math.Min(cap, first * Math.Pow(growth, Math.Min(_steps[(int)kind]++, 30)));
        var pause = TimeSpan.FromMilliseconds(full / 2 + full / 2 * random());
        return pause > atLeast ? pause : atLeast;
    }

    /// <summary>The delays are in milliseconds.</summary>
    private static (double First, double Growth, double Cap) Curve(BackoffKind kind) =>
        kind switch
        {
            BackoffKind.RegionMiss => (2, 2, 500),
            // After a split or a transfer, a region serves again within tens of milliseconds. Doubling the delay would
            // overshoot that.
            BackoffKind.NoLeader or BackoffKind.NotReady => (4, 1.5, 500),
            BackoffKind.ServerIsBusy => (50, 2, 2000),
            BackoffKind.Unreachable => (20, 2, 1000),
            BackoffKind.Pd => (50, 2, 1000),
            BackoffKind.Contention => (4, 2, 500),
            _ => throw new ArgumentOutOfRangeException(nameof(kind)),
        };
}
