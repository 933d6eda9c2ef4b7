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
    private const long ProbeIntervalMillis = 30_000;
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

    /// <returns>Null unless the last check has refuted what the task still reports.</returns>
    public LogLoss? FindLoss(LogBackupRecord task) =>
        _locations
            .GetValueOrDefault(task.Spec.Location)
            ?.Losses.FirstOrDefault(loss =>
                loss.Name == task.Spec.Name && loss.Reported == task.Progress.RestorableFrom
            );

    /// <summary>Makes a check read the manifests of a location, unless one that began after a time has.</summary>
    /// <returns>True if one has.</returns>
    public bool EnsureReadAfter(string location, long time) =>
        _locations.TryGetValue(location, out var entry) && entry.EnsureReadAfter(time);

    public List<CheckLocation> TakeOrders(
        IReadOnlyCollection<BackupScheduleRecord> schedules,
        IReadOnlyCollection<LogBackupRecord> logBackups,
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
            var ownSchedules = schedules.Where(s => s.Spec.Location == location).ToList();
            var ownTasks = logBackups.Where(task => task.Spec.Location == location).ToList();
            var expected = ownSchedules.SelectMany(CompletedBy).Select(run => run.Name).Distinct().ToList();
            var mustRead = wall >= entry.ReadAt || !expected.SequenceEqual(entry.Expected);
            entry.Expected = expected;
            entry.ListAt = long.MaxValue;
            entry.BeganAt = wall;
            orders.Add(
                new CheckLocation(location, cluster.Id, timeline.Read(), expected, mustRead ? null : entry.Folders)
                {
                    LogBackups = ownTasks.FindAll(task => task.Progress.RestorableFrom != 0),
                    Probes = wall >= entry.ProbeAt ? PlacesOf(ownSchedules, ownTasks, wall) : null,
                }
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

    /// <summary>Returns what the probes must find. A new schedule or task was probed when it was created.</summary>
    private static List<BackupScheduleSpec> PlacesOf(
        List<BackupScheduleRecord> schedules,
        List<LogBackupRecord> tasks,
        long wall
    )
    {
        var createdBy = wall - ProbeIntervalMillis;
        var ofSchedules = schedules.Where(s => !s.IsPaused && s.AddedAt <= createdBy).Select(s => s.Spec);
        var ofTasks = tasks.Where(t => !t.IsPaused && t.CreatedAt <= createdBy).Select(t => t.Spec.ToPlace());
        return [.. ofSchedules.Concat(ofTasks).DistinctBy(place => (place.KeyFile, place.KeyVariable))];
    }

    private static IEnumerable<BackupRun> CompletedBy(BackupScheduleRecord schedule) =>
        schedule.History.Prepend(schedule.LastGood).Where(run => run is { IsComplete: true });

    private sealed class Entry
    {
        /// <summary>When the last check began that has read the manifests.</summary>
        private long _lastReadAt;

        /// <summary>When the last check began.</summary>
        public long BeganAt { get; set; }

        /// <summary>When the next check is due; never while one is running.</summary>
        public long ListAt { get; set; }

        /// <summary>From when a check reads the manifests even if the directories are the same.</summary>
        public long ReadAt { get; private set; }

        public long ProbeAt { get; private set; }

        public IReadOnlyList<string> Expected { get; set; } = [];

        public IReadOnlyList<string> Folders { get; private set; } = [];

        public BackupLocationStatus? Status { get; private set; }

        public IReadOnlyList<LogLoss> Losses { get; private set; } = [];

        public bool EnsureReadAfter(long time)
        {
            if (_lastReadAt > time)
                return true;
            if (ListAt != long.MaxValue)
                ListAt = ReadAt = 0;
            return false;
        }

        public void Note(LocationChecked report, long wall)
        {
            ListAt = wall + ListIntervalMillis;
            var unshared = report.Unshared ?? Status?.Unshared ?? "";
            if (report.Unshared is "")
                ProbeAt = wall + ProbeIntervalMillis;
            if (report.Status is { } found)
            {
                var hasFailed = found.Error.Length > 0;
                // A directory gets its manifest after it has appeared, so a change is read twice.
                var readsAgain =
                    hasFailed
                    || found.Unrestorable.Count + report.Losses.Count > 0
                    || !report.Folders.SequenceEqual(Folders);
                _lastReadAt = BeganAt;
                Losses = hasFailed ? Losses : report.Losses;
                ReadAt = readsAgain ? wall : wall + ReadIntervalMillis;
                Folders = report.Folders;
                Status = hasFailed ? new BackupLocationStatus(Status ?? found) { Error = found.Error } : found;
            }

            if (Status is not null)
                Status = new BackupLocationStatus(Status) { Unshared = unshared };
        }
    }
}
