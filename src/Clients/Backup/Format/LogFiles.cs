using System.Collections.Concurrent;
using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;
using TiKvActors.Backup.Locations;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Format;

/// <summary>
/// Lists the data files that have all changes after <see cref="From"/> up to <see cref="To"/>. They may have other
/// changes, too, and some of them twice.
/// </summary>
internal sealed record LogSegment(string File, Manifest Manifest)
{
    public ulong From { get; init; } = Manifest.Summary.Timestamp;

    public ulong To => Manifest.Summary.EndTimestamp;

    /// <summary>Returns whether the rows of the import with this commit timestamp come after the segment.</summary>
    public bool IsBeforeImport(ulong commitTs) => To < commitTs || Manifest.Summary.PendingImports.Contains(commitTs);

    /// <summary>Returns whether the segment's changes are from the history of a timeline.</summary>
    public bool IsIn(Timeline timeline) => timeline.Has(Manifest.Summary.Mark);

    public BackupHistoryPosition PointIn(string log) =>
        new(log, Manifest.Summary.ClusterId, To, Manifest.Summary.Mark, Manifest.Summary.Timeline);
}

/// <summary>What could be read of a log's segments.</summary>
/// <param name="Segments">They are sorted by their beginning.</param>
/// <param name="Problems">Why other segments can't be read or used.</param>
internal sealed record LogSegments(List<LogSegment> Segments, List<string> Problems)
{
    /// <summary>A problem that may hide the end of the log; null if the segments reach it.</summary>
    public string? EndProblem { get; init; }
}

/// <summary>Reads and writes the files of one log (docs/internals/backup.md). Thread-safe.</summary>
internal sealed partial class LogFiles(IBackupStorage storage, string name, BackupKey? key)
{
    /// <summary>No backup can have such a name.</summary>
    public const string Suffix = "@log";

    /// <summary>Comes before the id of an era in the name of one history of a log that has several.</summary>
    public const string BranchSuffix = Suffix + ":";

    private const int Parallelism = 16;

    /// <summary>The data files, in their own directory: there are far more of them than segments.</summary>
    public BackupFiles Rows { get; } = new(storage, $"{name}/rows", key);

    public string Name => name;

    /// <summary>The prefix of the names of the full backups that the log's task makes.</summary>
    public string BackupPrefix => BackupPrefixOf(name);

    /// <summary>
    /// The file with a timestamp that the newest segment has reached. It reveals the loss of that segment.
    /// </summary>
    private string EndPath => $"{name}/end";

    public static bool IsName(string name) =>
        name.EndsWith(Suffix, StringComparison.Ordinal) && BackupFiles.IsName(name[..^Suffix.Length]);

    /// <summary>
    /// Returns the name of a log backup task's log. A task starts one with a higher number when its cluster was
    /// reverted to an older state.
    /// </summary>
    public static string NameOf(LogBackupRecord task, uint number) =>
        $"{task.Spec.Name}-{task.CreatedAt}{(number == 0 ? "" : $"_{number:000}")}{Suffix}";

    /// <summary>Returns whether a log's task has left it for another log.</summary>
    public static bool IsFollowedBy(string name, string other) =>
        NumberInName().Replace(name, "") == NumberInName().Replace(other, "") && string.CompareOrdinal(name, other) < 0;

    /// <summary>Returns a new name for a segment's file, which only one writer uses.</summary>
    public static string NewSegmentName(ulong from) => NameAt(from) + ".json";

    public static string NewDataFileName(ulong lastCommitTs) => NameAt(lastCommitTs) + ".rows";

    /// <summary>Returns the highest commit timestamp in a data file, or the beginning of a segment.</summary>
    public static ulong TimestampOf(string file) =>
        ulong.Parse(file.AsSpan(0, 16), NumberStyles.HexNumber, CultureInfo.InvariantCulture);

    public override string ToString() => storage.Describe(name);

    public bool Owns(BackupInfo backup) => Owns(name, backup);

    public static bool Owns(string log, BackupInfo backup) =>
        backup.Name.StartsWith(BackupPrefixOf(log), StringComparison.Ordinal);

    public static string DescribeLoss(string log, ulong after) =>
        $"log {log} lacks changes after timestamp {after}: a segment is missing. "
        + "Put it back, or restore a time that the log still has";

    /// <summary>
    /// Creates the file of the log's end before the first segment, so that a log without it has lost it.
    /// </summary>
    public async Task EnsureEndAsync(CancellationToken cancellation)
    {
        if (!await ExistsAsync(EndPath, cancellation))
            await WriteEndAsync(0, cancellation);
    }

    public Task WriteEndAsync(ulong timestamp, CancellationToken cancellation) =>
        storage.WriteAsync(EndPath, Encoding.ASCII.GetBytes($"{timestamp:x16}"), overwrite: true, cancellation);

    public Task<bool> HasSegmentAsync(string file, CancellationToken cancellation) =>
        ExistsAsync($"{name}/{file}", cancellation);

    public Task WriteSegmentAsync(
        string file,
        ManifestSummary summary,
        ManifestContent content,
        CancellationToken cancellation
    ) =>
        Rows.WriteListAsync(
            $"{name}/{file}",
            ManifestCodec.Encode(summary, content, key, ManifestCodec.LogType),
            content.LogFiles ?? [],
            cancellation
        );

    public async Task<LogSegments> ReadSegmentsAsync(CancellationToken cancellation)
    {
        var segments = new ConcurrentBag<LogSegment>();
        var unreadable = new ConcurrentBag<(ulong From, string Problem)>();
        var problems = new List<string>();
        byte[]? end = null;
        try
        {
            end = await storage.ReadAsync(EndPath, cancellation);
        }
        catch (BackupUnreadableException e)
        {
            problems.Add(e.Message);
        }

        // One listing can miss a file being replaced.
        var files = (await ListAsync(name, cancellation))
            .Union(await ListAsync(name, cancellation))
            .Where(f => f.EndsWith(".json", StringComparison.Ordinal));
        await Concurrently.ForEachAsync(
            files.ToAsyncEnumerable(),
            Parallelism,
            async (file, token) =>
            {
                var path = $"{name}/{file}";
                try
                {
                    if (await storage.ReadAsync(path, token) is { } bytes)
                        segments.Add(
                            new LogSegment(
                                file,
                                ManifestCodec.Decode(bytes, storage.Describe(path), key, ManifestCodec.LogType)
                            )
                        );
                }
                catch (BackupUnreadableException e)
                {
                    unreadable.Add((TimestampOf(file), e.Message));
                }
            },
            cancellation
        );
        var own = segments
            .OrderBy(s => (s.From, s.To))
            .GroupBy(s => (s.Manifest.Summary.ClusterId, s.Manifest.Summary.Scope))
            .MaxBy(same => same.Count())
            ?.ToList()
            ?? [];
        foreach (var foreign in segments.Except(own))
            problems.Add(
                $"{storage.Describe($"{name}/{foreign.File}")} belongs to another cluster or keyspace than the "
                    + "rest of its log"
            );
        // A new log may have got its end file since the first read.
        if (end is null && own.Count > 0 && !await ExistsAsync(EndPath, cancellation))
            problems.Add(
                $"{storage.Describe(EndPath)} is missing, so the last segments of the log may be missing, too"
            );
        // An unreadable segment that a readable one follows only leaves a gap, as a missing one does.
        var isFollowed = unreadable.ToLookup(s => own is [.., var last] && s.From < last.From, s => s.Problem);
        problems.AddRange(isFollowed[false]);
        if (problems.Count == 0 && end is not null && CheckEnd(end, own) is { } problem)
            problems.Add(problem);
        return new LogSegments(own, [.. problems.Concat(isFollowed[true]).Order(StringComparer.Ordinal)])
        {
            EndProblem = problems.Min(StringComparer.Ordinal),
        };
    }

    /// <summary>Returns the data files of segments that have changes after a timestamp.</summary>
    public List<DataFile> DataFilesOf(IEnumerable<LogSegment> segments, ulong after) =>
        [
            .. segments
                .SelectMany(segment => Rows.ContentOf(segment.Manifest).LogFiles ?? [])
                .DistinctBy(file => file.Name)
                .Where(file =>
                    OwnFileName().IsMatch(file.Name)
                        ? TimestampOf(file.Name) > after
                        : throw new BackupUnreadableException($"log {this} is damaged: it names a file of another kind")
                ),
        ];

    /// <summary>
    /// Lets each segment begin after the last change in its data files that are missing or have another size. Without
    /// the key, the files of an encrypted log are unknown.
    /// </summary>
    public async Task<List<LogSegment>> WithoutLossesAsync(
        IEnumerable<LogSegment> segments,
        CancellationToken cancellation
    )
    {
        var sizes = await storage.ListFilesAsync(Rows.Name, cancellation);
        return
        [
            .. segments
                .Select(segment => segment.Manifest.Content is null ? segment : Shorten(segment))
                .OrderBy(s => (s.From, s.To)),
        ];

        LogSegment Shorten(LogSegment segment)
        {
            var lost = DataFilesOf([segment], segment.From)
                .Where(file => sizes.GetValueOrDefault(file.Name) != file.StoredBytes);
            return segment with
            {
                From = Math.Min(segment.To, lost.Select(file => TimestampOf(file.Name)).Append(segment.From).Max()),
            };
        }
    }

    /// <summary>
    /// Deletes the segments that end before a timestamp, and then the data files that only they may need.
    /// </summary>
    public async Task TrimAsync(IReadOnlyList<LogSegment> segments, ulong timestamp, CancellationToken cancellation)
    {
        var first = segments.Where(s => s.To >= timestamp).Select(s => s.From).Append(timestamp).Min();
        // Segments are chosen by the timestamps in their file names, so that unreadable ones are deleted, too.
        await DeleteAsync(
            name,
            (await ListAsync(name, cancellation)).Where(file => TimestampOf(file) < first),
            cancellation
        );
        await DeleteAsync(
            Rows.Name,
            (await ListAsync(Rows.Name, cancellation)).Where(file => TimestampOf(file) <= first),
            cancellation
        );
    }

    /// <returns>False if there is no such log.</returns>
    public async Task<bool> DeleteAsync(CancellationToken cancellation)
    {
        var segments = await ListAsync(name, cancellation);
        var rows = await ListAsync(Rows.Name, cancellation);
        await DeleteAsync(name, segments, cancellation);
        await DeleteAsync(Rows.Name, rows, cancellation);
        await storage.DeleteFolderAsync(Rows.Name, cancellation);
        var hasEnd = await ExistsAsync(EndPath, cancellation);
        // This comes last, because deleting a directory's last file also removes the directory.
        await storage.DeleteAsync(EndPath, cancellation);
        await storage.DeleteFolderAsync(name, cancellation);
        return hasEnd || segments.Count + rows.Count > 0;
    }

    private static string BackupPrefixOf(string log) => $"{log[..^Suffix.Length]}.";

    private static string NameAt(ulong timestamp) => $"{timestamp:x16}{Random.Shared.NextInt64():x16}";

    /// <returns>Null if the segments reach the end.</returns>
    private string? CheckEnd(byte[] file, List<LogSegment> segments)
    {
        if (
            file.Length != 16
            || !ulong.TryParse(file, NumberStyles.HexNumber, CultureInfo.InvariantCulture, out var end)
        )
            return $"{storage.Describe(EndPath)} is damaged";
        if (segments.Count == 0)
            return end == 0 ? null : $"all segments of log {name} are missing";
        var reached = segments.Max(segment => segment.To);
        return reached < end ? DescribeLoss(name, reached) : null;
    }

    private async Task<bool> ExistsAsync(string path, CancellationToken cancellation)
    {
        try
        {
            return await storage.ReadAsync(path, cancellation) is not null;
        }
        catch (BackupUnreadableException e) when (e.ArchivedFile is not null)
        {
            return true;
        }
    }

    private async Task<List<string>> ListAsync(string folder, CancellationToken cancellation) =>
        [.. (await storage.ListFilesAsync(folder, cancellation)).Keys.Where(file => OwnFileName().IsMatch(file))];

    private Task DeleteAsync(string folder, IEnumerable<string> files, CancellationToken cancellation) =>
        Concurrently.ForEachAsync(
            files.ToAsyncEnumerable(),
            Parallelism,
            (file, token) => storage.DeleteAsync($"{folder}/{file}", token),
            cancellation
        );

    [GeneratedRegex(@"\A[0-9a-f]{32}\.(rows|json)(\.[0-9a-f]{32}\.tmp)?\z")]
    private static partial Regex OwnFileName();

    [GeneratedRegex(@"_[0-9]+(?=@log\z)")]
    private static partial Regex NumberInName();
}
