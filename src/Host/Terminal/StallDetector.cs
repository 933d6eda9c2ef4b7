namespace TiKvActors.Host.Terminal;

/// <summary>
/// Detects that a command that waits for the cluster makes no progress. Numbers that only go up and down, as they do
/// while regions split and merge, are no progress.
/// </summary>
/// <param name="timeout">How long to wait for the next progress.</param>
internal sealed class StallDetector(TimeSpan timeout, TimeProvider time)
{
    /// <summary>The states so far that no other state has beaten.</summary>
    private readonly List<long[]> _best = [];
    private long _lastProgress;

    /// <summary>
    /// Records a state. It is progress unless an earlier state was at least as good in every respect.
    /// </summary>
    /// <param name="left">How much is left of each kind of work.</param>
    /// <returns>Whether there was no progress for too long.</returns>
    public bool HasStalled(params long[] left)
    {
        if (_best.Exists(earlier => IsAsGood(earlier, left)))
            return time.GetElapsedTime(_lastProgress) > timeout;
        _best.RemoveAll(earlier => IsAsGood(left, earlier));
        _best.Add(left);
        _lastProgress = time.GetTimestamp();
        return false;
    }

    private static bool IsAsGood(long[] state, long[] other) => state.Zip(other).All(pair => pair.First <= pair.Second);
}
