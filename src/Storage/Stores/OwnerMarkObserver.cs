using System.Collections.Concurrent;
using System.Diagnostics;

namespace TiKvActors.Storage.Stores;

/// <summary>What is known about the process that uses a directory.</summary>
internal enum OwnerState
{
    /// <summary>The directory has no mark.</summary>
    None,

    /// <summary>The owner has left its mark, but its lock is gone.</summary>
    Dead,

    /// <summary>The mark has not changed for <see cref="OwnerMark.Lifetime"/>.</summary>
    Expired,

    /// <summary>The mark has been unchanged for a shorter time. Look again.</summary>
    Unknown,
    Alive,
}

/// <summary>
/// Finds out whether the owner of an <see cref="OwnerMark"/> is alive. It compares no clocks, because the owner may run
/// on another machine. The whole process shares what it has seen, so that a start waits only once. Thread-safe.
/// </summary>
internal static class OwnerMarkObserver
{
    public static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    private static readonly ConcurrentDictionary<string, Sighting> _sightings = new();

    /// <summary>Reads the mark once. Writes nothing.</summary>
    /// <param name="hasReliableLock">Whether the caller holds a lock that every process on its machine observes.</param>
    /// <exception cref="IOException"/>
    public static OwnerState Observe(string root, bool hasReliableLock)
    {
        root = Path.GetFullPath(root);
        var before = Stopwatch.GetTimestamp();
        var mark = OwnerMarkText.Read(root);
        if (mark is null || (mark.HasReliableLock && hasReliableLock))
        {
            _sightings.TryRemove(root, out _);
            return mark is null ? OwnerState.None : OwnerState.Dead;
        }

        var earlier = _sightings.GetValueOrDefault(root);
        var isRecent = earlier is not null && Stopwatch.GetElapsedTime(earlier.Since, before) < OwnerMark.Lifetime;
        if (mark == earlier?.Mark)
            return isRecent ? OwnerState.Unknown : OwnerState.Expired;
        _sightings[root] = new Sighting(mark, Stopwatch.GetTimestamp());
        return isRecent ? OwnerState.Alive : OwnerState.Unknown;
    }

    private sealed record Sighting(OwnerMarkText Mark, long Since);
}
