using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Backup;

/// <summary>The position in a cluster's history at which a backup or a part of a log was written.</summary>
/// <param name="Name">The name of the backup or the log.</param>
/// <param name="Timeline">Null for a backup that has just begun.</param>
internal sealed record BackupHistoryPosition(
    string Name,
    ulong ClusterId,
    ulong Timestamp,
    TimelineMark Mark,
    Timeline? Timeline
)
{
    /// <param name="current">The timeline of the running cluster.</param>
    public bool IsOutside(ulong clusterId, Timeline current) =>
        ClusterId == clusterId && !current.Has(Mark) && !current.HasForgotten(Timestamp);

    /// <summary>Returns whether the history up to this point contains the other point.</summary>
    public bool Follows(BackupHistoryPosition other)
    {
        if (Timeline is null)
            return false;
        var era = Timeline.Eras.FirstOrDefault(era => era.Id == other.Mark.Era);
        return era is null ? Timeline.HasForgotten(other.Timestamp) : other.Mark.Number <= era.Marks;
    }
}

/// <summary>
/// Distinguishes the diverged histories of a cluster and its copies in one location (docs/internals/timeline.md). Does
/// no I/O.
/// </summary>
internal static class DivergedHistories
{
    /// <summary>Returns the last point of each history. There are several if histories have diverged.</summary>
    public static List<BackupHistoryPosition> FindEnds(IEnumerable<BackupHistoryPosition> points)
    {
        var ends = new List<BackupHistoryPosition>();
        foreach (var point in points.Where(point => point.Timeline is not null))
        {
            if (ends.Exists(end => end.Follows(point)))
                continue;
            ends.RemoveAll(point.Follows);
            ends.Add(point);
        }

        return ends;
    }

    /// <summary>Refuses to choose between histories. The one that was written last may be that of a copy.</summary>
    /// <param name="candidates">The backups or logs that the caller would choose from.</param>
    /// <param name="others">What else the location has.</param>
    /// <exception cref="InvalidRequestException">The histories of the candidates' cluster have diverged.</exception>
    public static void RequireOne(
        BackupLocation location,
        IReadOnlyList<BackupHistoryPosition> candidates,
        IEnumerable<BackupHistoryPosition> others
    )
    {
        var clusters = candidates.Select(point => point.ClusterId).ToHashSet();
        var ends = FindEnds(candidates.Concat(others.Where(point => clusters.Contains(point.ClusterId))));
        if (ends.Count <= 1)
            return;
        throw new InvalidRequestException(
            $"{location} has diverged histories, because a copy of the cluster has written there, or the cluster was "
                + "reverted to an older state. Give a name to choose one: "
                + string.Join(", or ", ends.Select(Describe))
        );

        string Describe(BackupHistoryPosition end)
        {
            var unshared = candidates.Where(point => end.Follows(point) && ends.Count(e => e.Follows(point)) == 1);
            var newest = unshared.MaxBy(point => point.Timestamp) ?? end;
            var time = Timeline.TextOf(end.Timeline!.TimeOf(end.Timestamp));
            return $"{newest.Name} (its history was last written at {time})";
        }
    }
}
