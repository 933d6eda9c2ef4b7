using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Backup;

/// <summary>Describes a log backup.</summary>
/// <param name="Name">The name of its directory, which <see cref="BackupLocation.DeleteAsync"/> takes.</param>
/// <param name="ClusterId">The id of the cluster whose changes it has; 0 if nothing of the log can be read.</param>
/// <param name="Scope">Whose changes it has, as a string for display.</param>
/// <param name="Windows">What can be restored, the oldest time first. Each window begins with a full backup.</param>
/// <param name="StoredBytes">The approximate size of its data files.</param>
/// <param name="Problems">Why parts of the log can't be read. The windows leave them out.</param>
public sealed record BackupLogInfo(
    string Name,
    ulong ClusterId,
    string Scope,
    IReadOnlyList<RestoreWindow> Windows,
    long StoredBytes,
    IReadOnlyList<string> Problems
);

/// <summary>A range of timestamps, each of which can be restored.</summary>
/// <param name="From">The first timestamp.</param>
/// <param name="To">The last timestamp.</param>
public readonly record struct RestoreWindow(ulong From, ulong To)
{
    /// <summary>The milliseconds by which <see cref="From"/> was ahead of the wall-clock time.</summary>
    public long FromLead { get; init; }

    /// <summary>The milliseconds by which <see cref="To"/> was ahead of the wall-clock time.</summary>
    public long ToLead { get; init; }

    /// <summary>
    /// Returns the wall-clock times of the first and the last whole millisecond of the window, in UTC.
    /// </summary>
    public override string ToString()
    {
        var first = TimestampLayout.Physical((long)Math.Min(To, From + Timeline.FirstTimestampOf(1) - 1));
        return $"{Timeline.TextOf(first - FromLead)} to {Timeline.TextOf(TimestampLayout.Physical((long)To) - ToLead)}";
    }

    /// <summary>
    /// Returns the same text for a window that was made of a cluster's timestamps, and not read from a log.
    /// </summary>
    public string ToString(ClusterClock clock)
    {
        ArgumentNullException.ThrowIfNull(clock);
        return Of(From, To, clock.Timeline).ToString();
    }

    internal static RestoreWindow Of(ulong from, ulong to, Timeline timeline) =>
        new(from, to) { FromLead = timeline.LeadAt(from), ToLead = timeline.LeadAt(to) };
}
