using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Requests;
using TiKvActors.Protocol;

namespace TiKvActors.Placement.Backups;

/// <summary>
/// Decides when PD's node checks the locations of schedules and log backup tasks, and keeps the results for reports.
/// Manifests can be large, so most checks only list the directories. Not durable: whatever deletes reads the location
/// itself.
/// </summary>
internal sealed class LocationMonitor(ClusterInfo cluster, TimelineTable timeline)
{
    private const long ListIntervalMillis = 10_000;
    private const long ReadIntervalMillis = 600_000;

    private readonly SortedDictionary<string, Entry> _locations = new(StringComparer.Ordinal);

    public IEnumerable<BackupLocationStatus> All =>
        _locations.Values.Select(e => e.Status).OfType<BackupLocationStatus>();

    /// <summary>Returns the newest complete backup of a schedule that is not known to be missing.</summary>
    public BackupRun? FindLastGood(BackupScheduleRecord schedule)
    {
        var missing = _locations.GetValueOrDefault(schedule.Spec.Location)?.Status?.Missing ?? [];
        return CompletedBy(schedule).FirstOrDefault(run => !missing.Contains(run.Name));
    }

    public List<CheckLocation> TakeOrders(
        IReadOnlyCollection<BackupScheduleRecord> schedules,
        IEnumerable<LogBackupRecord> logBackups,
        long wall
    )
    {
        var used = schedules.Select(s => s.Spec.Location).Union(logBackups.Select(f => f.Spec.Location)).ToList();
        foreach (var unused in _locations.Keys.Except(used).ToList())
            _locations.Remove(unused);
        foreach (var added in used.Except(_locations.Keys).ToList())
            _locations.Add(added, new Entry());

        var orders = new List<CheckLocation>();
        foreach (var (location, entry) in _locations.Where(pair => wall >= pair.Value.ListAt))
        {
            var completed = schedules.Where(s => s.Spec.Location == location).SelectMany(CompletedBy);
            var expected = completed.Select(run => run.Name).Distinct().ToList();
            var mustRead = wall >= entry.ReadAt || !expected.SequenceEqual(entry.Expected);
            entry.Expected = expected;
            entry.ListAt = long.MaxValue;
            orders.Add(
                new CheckLocation(location, cluster.Id, timeline.Read(), expected, mustRead ? null : entry.Folders)
            );
        }

        return orders;
    }

    public PdDecision Note(LocationChecked report, long wall)
    {
        if (_locations.TryGetValue(report.Location, out var entry))
            entry.Note(report, wall);
        return PdDecision.Reply(cluster.OkHeader());
    }

    private static IEnumerable<BackupRun> CompletedBy(BackupScheduleRecord schedule) =>
        schedule.History.Prepend(schedule.LastGood).Where(run => run is { IsComplete: true });

    private sealed class Entry
    {
        /// <summary>When the next check is due; never while one is running.</summary>
        public long ListAt { get; set; }

        /// <summary>From when a check reads the manifests even if the directories are the same.</summary>
        public long ReadAt { get; private set; }

        public IReadOnlyList<string> Expected { get; set; } = [];

        public IReadOnlyList<string> Folders { get; private set; } = [];

        public BackupLocationStatus? Status { get; private set; }

        public void Note(LocationChecked report, long wall)
        {
            ListAt = wall + ListIntervalMillis;
            if (report.Status is not { } found)
                return;
            var hasFailed = found.Error.Length > 0;
            // A directory gets its manifest after it has appeared, so a change is read twice.
            ReadAt = hasFailed || !report.Folders.SequenceEqual(Folders) ? wall : wall + ReadIntervalMillis;
            Folders = report.Folders;
            Status = hasFailed ? new BackupLocationStatus(Status ?? found) { Error = found.Error } : found;
        }
    }
}
