using System.Collections.Concurrent;
using System.Globalization;
using System.Text.RegularExpressions;
using TiKvActors.Backup.Locations;

namespace TiKvActors.Backup.Format;

/// <summary>
/// Lists the data files that have all changes after <see cref="From"/> up to <see cref="To"/>. They may have other changes, too, and some
/// of them twice.
/// </summary>
internal sealed record LogSegment(string File, Manifest Manifest)
{
    public ulong From { get; init; } = Manifest.Summary.Timestamp;

    public ulong To => Manifest.Summary.EndTimestamp;
}

/// <summary>Reads and writes the files of one log (docs/internals/backup.md). Thread-safe.</summary>
internal sealed partial class LogFiles(IBackupStorage storage, string name, BackupKey? key)
{
    /// <summary>No backup can have such a name.</summary>
    public const string Suffix = "@log";

    private const int Parallelism = 16;

    /// <summary>The data files, in a folder of their own: there are far more of them than segments.</summary>
    public BackupFiles Rows { get; } = new(storage, $"{name}/rows", key);

    public string Name => name;

    /// <summary>The beginning of the names of the full backups that the log's feed makes.</summary>
    public string BackupPrefix => $"{name[..^Suffix.Length]}.";

    public static bool IsName(string name) => name.EndsWith(Suffix, StringComparison.Ordinal) && BackupFiles.IsName(name[..^Suffix.Length]);

    /// <summary>Returns a new name for a segment's file, which only one writer uses.</summary>
    public static string NewSegmentName(ulong from) => NameAt(from) + ".json";

    public static string NewDataFileName(ulong lastCommitTs) => NameAt(lastCommitTs) + ".rows";

    /// <summary>Returns the highest commit timestamp in a data file, or the beginning of a segment.</summary>
    public static ulong TimestampOf(string file) => ulong.Parse(file.AsSpan(0, 16), NumberStyles.HexNumber, CultureInfo.InvariantCulture);

    public override string ToString() => storage.Describe(name);

    public bool Owns(BackupInfo backup) => backup.Name.StartsWith(BackupPrefix, StringComparison.Ordinal);

    public async Task<bool> HasSegmentAsync(string file, CancellationToken cancellation) =>
        await storage.ReadAsync($"{name}/{file}", cancellation) is not null;

    public Task WriteSegmentAsync(string file, Summary summary, Content content, CancellationToken cancellation) =>
        storage.WriteAsync(
            $"{name}/{file}", ManifestCodec.Encode(summary, content, key, ManifestCodec.LogType), overwrite: true, cancellation);

    /// <returns>The segments in the order of their beginnings, and why others can't be read.</returns>
    public async Task<(List<LogSegment> Segments, List<string> Problems)> ReadSegmentsAsync(CancellationToken cancellation)
    {
        var (segments, problems) = (new ConcurrentBag<LogSegment>(), new ConcurrentBag<string>());
        // One listing can miss a file that is being replaced.
        var files = (await ListAsync(name, cancellation)).Union(await ListAsync(name, cancellation))
            .Where(f => f.EndsWith(".json", StringComparison.Ordinal));
        await Concurrently.ForEachAsync(files.ToAsyncEnumerable(), Parallelism, async (file, token) =>
        {
            var path = $"{name}/{file}";
            try
            {
                if (await storage.ReadAsync(path, token) is { } bytes)
                    segments.Add(new LogSegment(file, ManifestCodec.Decode(bytes, storage.Describe(path), key, ManifestCodec.LogType)));
            }
            catch (BackupUnreadableException e)
            {
                problems.Add(e.Message);
            }
        }, cancellation);
        return ([.. segments.OrderBy(s => (s.From, s.To))], [.. problems.Order(StringComparer.Ordinal)]);
    }

    /// <summary>Returns the data files of segments that have changes after a timestamp.</summary>
    public List<DataFile> DataFilesOf(IEnumerable<LogSegment> segments, ulong after) =>
    [
        .. segments.SelectMany(segment => Rows.ContentOf(segment.Manifest).LogFiles ?? []).DistinctBy(file => file.Name)
            .Where(file => OwnFileName().IsMatch(file.Name)
                ? TimestampOf(file.Name) > after
                : throw new BackupUnreadableException($"log {this} is damaged: it names a file of another kind")),
    ];

    /// <summary>
    /// Lets each segment begin after the last change in its data files that are missing or have another size. Without the key, the files
    /// of an encrypted log are unknown.
    /// </summary>
    public async Task<List<LogSegment>> WithoutLossesAsync(IEnumerable<LogSegment> segments, CancellationToken cancellation)
    {
        var sizes = await storage.ListFilesAsync(Rows.Name, cancellation);
        return [.. segments.Select(segment => segment.Manifest.Content is null ? segment : Shorten(segment)).OrderBy(s => (s.From, s.To))];

        LogSegment Shorten(LogSegment segment)
        {
            var lost = DataFilesOf([segment], segment.From).Where(file => sizes.GetValueOrDefault(file.Name) != file.StoredBytes);
            return segment with { From = Math.Min(segment.To, lost.Select(file => TimestampOf(file.Name)).Append(segment.From).Max()) };
        }
    }

    /// <summary>Deletes the segments that end before a timestamp, and then the data files that only they may need.</summary>
    public async Task TrimAsync(IReadOnlyList<LogSegment> segments, ulong timestamp, CancellationToken cancellation)
    {
        var first = segments.Where(s => s.To >= timestamp).Select(s => s.From).Append(timestamp).Min();
        // Segments are chosen by the timestamps in their file names, so that unreadable ones are deleted, too.
        await DeleteAsync(name, (await ListAsync(name, cancellation)).Where(file => TimestampOf(file) < first), cancellation);
        await DeleteAsync(Rows.Name, (await ListAsync(Rows.Name, cancellation)).Where(file => TimestampOf(file) <= first), cancellation);
    }

    /// <returns>False if there is no such log.</returns>
    public async Task<bool> DeleteAsync(CancellationToken cancellation)
    {
        var (segments, rows) = (await ListAsync(name, cancellation), await ListAsync(Rows.Name, cancellation));
        await DeleteAsync(name, segments, cancellation);
        await DeleteAsync(Rows.Name, rows, cancellation);
        // A folder in a file system ends with the deletion of a file in it.
        await DeleteAsync(name, segments.Take(1), cancellation);
        return segments.Count + rows.Count > 0;
    }

    private static string NameAt(ulong timestamp) => $"{timestamp:x16}{Random.Shared.NextInt64():x16}";

    private async Task<List<string>> ListAsync(string folder, CancellationToken cancellation) =>
        [.. (await storage.ListFilesAsync(folder, cancellation)).Keys.Where(file => OwnFileName().IsMatch(file))];

    private Task DeleteAsync(string folder, IEnumerable<string> files, CancellationToken cancellation) => Concurrently.ForEachAsync(
        files.ToAsyncEnumerable(), Parallelism, (file, token) => storage.DeleteAsync($"{folder}/{file}", token), cancellation);

    [GeneratedRegex(@"\A[0-9a-f]{32}\.(rows|json)(\.[0-9a-f]{32}\.tmp)?\z")]
    private static partial Regex OwnFileName();
}
