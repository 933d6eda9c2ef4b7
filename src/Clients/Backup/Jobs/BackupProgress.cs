using System.Diagnostics;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Imports;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Backup.Jobs;

/// <summary>
/// Collects the parts of a running backup, and saves them periodically so that it can be resumed. Thread-safe.
/// </summary>
internal sealed class BackupProgress(
    BulkClient cluster,
    BackupFiles files,
    ManifestSummary summary,
    ManifestContent content
)
{
    /// <summary>
    /// The progress record grows with the backup. The interval between saves is this many times as long as a save.
    /// </summary>
    private const int PauseToSaveRatio = 20;

    private readonly Lock _gate = new();
    private readonly Dictionary<RowRange, List<SavedRange>> _parts = content.Sections.ToDictionary(
        s => s.Range,
        s => s.Parts.ToList()
    );
    private readonly Stopwatch _watch = Stopwatch.StartNew();
    private readonly HashSet<ulong> _pendingImports = [.. summary.PendingImports];
    private readonly HashSet<ulong> _omittedImports = [.. summary.OmittedImports];
    private TimeSpan _nextSave;
    private TimelineMark _mark = summary.Mark;

    /// <summary>
    /// Records the unread ranges of an import that is writing as empty, which they are for clients. No read may run.
    /// </summary>
    /// <returns>False if the import doesn't block the backup.</returns>
    public bool LeaveOut(Import import)
    {
        var isInTheWay = false;
        lock (_gate)
        {
            // A fenced region serves reads from before its import.
            foreach (
                var section in Snapshot()
                    .Content.Sections.Where(s => s.Range.Kind == KeyKind.Raw || import.Id <= summary.Timestamp)
            )
            {
                foreach (var closed in section.Gaps().SelectMany(gap => gap.Within(ImportRecords.RangesOf(import))))
                {
                    isInTheWay = true;
                    _parts[section.Range].Add(new SavedRange(closed.Start, closed.End, null));
                    _omittedImports.Add(import.Id);
                    if (closed.Kind == KeyKind.Transactional && import.CommitTs <= summary.Timestamp)
                        _pendingImports.Add(import.CommitTs);
                }
            }
        }

        return isInTheWay;
    }

    public async Task AddAsync(ManifestSection section, IEnumerable<SavedRange> parts, CancellationToken cancellation)
    {
        var began = _watch.Elapsed;
        lock (_gate)
        {
            _parts[section.Range].AddRange(parts);
            if (began < _nextSave)
                return;
            _nextSave = TimeSpan.MaxValue;
        }

        await files.CheckUnfinishedAsync(cancellation);
        var saved = await MarkAsync(cancellation);
        await files.WriteProgressAsync(saved.Summary, saved.Content, cancellation);
        lock (_gate)
            _nextSave = began + (PauseToSaveRatio * (_watch.Elapsed - began));
    }

    /// <summary>
    /// Returns the manifest of the parts so far, with a mark from after they were read. One call at a time.
    /// </summary>
    /// <exception cref="BackupException">The parts may be of two histories.</exception>
    public async Task<(ManifestSummary Summary, ManifestContent Content)> MarkAsync(CancellationToken cancellation)
    {
        var current = Snapshot();
        var timeline = await cluster.MarkAsync(cancellation);
        if (timeline.CheckInHistory(_mark, summary.Timestamp) is { } reason)
            throw new BackupException($"backup {files} can't continue, because {reason}");
        _mark = timeline.LastMark;
        return (current.Summary with { Mark = _mark, Timeline = timeline }, current.Content);
    }

    public (ManifestSummary Summary, ManifestContent Content) Snapshot()
    {
        lock (_gate)
        {
            var sections = content.Sections.Select(s =>
                s with
                {
                    Parts = [.. _parts[s.Range].OrderBy(p => p.Start, ByteStringComparer.Instance)],
                }
            );
            var current = content with { Sections = [.. sections] };
            var all = current.AllFiles().ToList();
            var sized = summary with
            {
                Keys = all.Sum(f => f.Rows.Keys),
                Bytes = all.Sum(f => f.Rows.Bytes),
                StoredBytes = all.Sum(f => f.StoredBytes),
                PendingImports = [.. _pendingImports],
                OmittedImports = [.. _omittedImports],
            };
            return (sized, current);
        }
    }
}
