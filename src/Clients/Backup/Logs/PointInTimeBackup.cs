using System.Buffers;
using Google.Protobuf;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Imports;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Routing;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Logs;

/// <summary>
/// The full backup that would have been made at a timestamp. Where nothing has changed, its files are those of an
/// earlier backup. The others are merged from these and from the log's last changes whenever they are read, so only the
/// changes need temporary space.
/// </summary>
internal sealed class PointInTimeBackup(BackupFiles full, ulong timestamp, LatestChangeSorter changes, string folder)
    : IBackupDataFiles,
        IDisposable
{
    /// <summary>
    /// The rows of a full backup's file within a range, and the place of their changes in the temporary file.
    /// </summary>
    /// <param name="Prefix">What the keys in the file lack.</param>
    private sealed record FileSpec(RowRange Range, DataFile? File, ByteString Prefix, long Offset = 0, int Length = 0);

    private readonly FileStream _changeFile = TemporaryFile.Create(folder);
    private readonly Dictionary<string, FileSpec> _specs = [];

    public string Name => $"{full.Name} with its log up to timestamp {timestamp}";

    /// <summary>Returns the sections that ranges have at the timestamp. Must end before other calls.</summary>
    /// <param name="saved">The content of the full backup, which covers the ranges.</param>
    public async Task<List<ManifestSection>> ReplayAsync(
        ManifestContent saved,
        IEnumerable<RowRange> ranges,
        TransferMeter meter,
        CancellationToken cancellation
    )
    {
        var sections = new List<ManifestSection>();
        using var sorted = changes.Sorted().GetEnumerator();
        var hasChange = sorted.MoveNext();
        var rows = new ArrayBufferWriter<byte>();
        foreach (var range in ranges.OrderBy(range => range.Start, ByteStringComparer.Instance))
        {
            var parts = new List<SavedRange>();
            foreach (var (whole, spec) in Divide(saved, range))
            {
                for (var rest = spec.Range; rest is not null; rest = rest.After(parts[^1].End))
                {
                    var chunk = spec with { Range = TakeChanges(rest) };
                    var isUnchanged =
                        rows.WrittenCount == 0
                        && changes.RangeDeletionsIn(rest).Count == 0
                        && (whole.Prefix, whole.Start, whole.End) == (rest.Prefix, rest.Start, rest.End);
                    var file = isUnchanged ? spec.File : await AddAsync(chunk, rows.WrittenMemory, cancellation);
                    parts.Add(new SavedRange(chunk.Range.Start, chunk.Range.End, file));
                    meter.Add(file?.Rows.Keys ?? 0, file?.Rows.Bytes ?? 0);
                }
            }

            sections.Add(new ManifestSection(range, parts));
        }

        return sections;

        // Fills `rows` with the first changes in a range, and returns the part of the range that they cover.
        RowRange TakeChanges(RowRange range)
        {
            rows.ResetWrittenCount();
            for (
                ;
                hasChange && RegionKeys.Contains([], range.End.Span, sorted.Current.Key);
                hasChange = sorted.MoveNext()
            )
            {
                var (key, value, commitTs) = sorted.Current;
                if (rows.WrittenCount >= BackupFiles.FileBytes)
                    return range with { End = ByteString.CopyFrom(key) };
                if (key.SequenceCompareTo(range.Start.Span) >= 0)
                    PackedRow.Write(rows, key, value, commitTs);
            }

            return range;
        }
    }

    public async Task<ReadOnlyMemory<byte>> ReadRowsAsync(DataFile file, CancellationToken cancellation)
    {
        if (!_specs.TryGetValue(file.Name, out var spec))
            return await full.ReadRowsAsync(file, cancellation);
        var changed = new byte[spec.Length];
        lock (_changeFile)
        {
            _changeFile.Position = spec.Offset;
            _changeFile.ReadExactly(changed);
        }

        return await MergeAsync(spec, changed, cancellation);
    }

    /// <summary>Checks the files that the replay has not read.</summary>
    public Task VerifyAsync(
        IReadOnlyList<DataFile> files,
        IProgress<TransferProgress>? progress,
        CancellationToken cancellation
    ) => full.VerifyAsync([.. files.Where(file => !_specs.ContainsKey(file.Name))], progress, cancellation);

    public override string ToString() => Name;

    public void Dispose() => _changeFile.Dispose();

    /// <summary>
    /// Divides a range at the boundaries of the full backup's parts. A later keyspace lies within a part of another
    /// prefix. Keys that no part covers get only the changes from the log.
    /// </summary>
    private static IEnumerable<(RowRange Whole, FileSpec FileSpec)> Divide(ManifestContent saved, RowRange range)
    {
        var covered = (
            from section in saved.Sections
            where section.Range.Kind == KeyKind.Transactional
            from part in section.Parts
            where section.RangeOf(part).Overlaps(range)
            let shared = range with
            {
                Start = KeyRanges.MaxStart(range.Start, part.Start),
                End = KeyRanges.MinEnd(range.End, part.End),
            }
            select (Whole: section.RangeOf(part), FileSpec: new FileSpec(shared, part.File, section.Range.Prefix))
        ).ToList();
        var gaps = range
            .Outside(covered.Select(part => part.Whole))
            .Select(gap => (Whole: gap, FileSpec: new FileSpec(gap, null, range.Prefix)));
        return covered.Concat(gaps).OrderBy(part => part.Whole.Start, ByteStringComparer.Instance);
    }

    /// <returns>Null if no row is left.</returns>
    private async Task<DataFile?> AddAsync(FileSpec spec, ReadOnlyMemory<byte> changed, CancellationToken cancellation)
    {
        var sum = RowsChecksum.Of((await MergeAsync(spec, changed, cancellation)).Span);
        if (sum.Keys == 0)
            return null;
        // A restore that is repeated gets the same names, and so resumes.
        var name = $"{_specs.Count}-{sum.Checksum:x16}";
        _specs.Add(name, spec with { Offset = _changeFile.Position, Length = changed.Length });
        await _changeFile.WriteAsync(changed, cancellation);
        return new DataFile(name, 0, ByteString.Empty, sum);
    }

    private async Task<ReadOnlyMemory<byte>> MergeAsync(
        FileSpec spec,
        ReadOnlyMemory<byte> changed,
        CancellationToken cancellation
    ) =>
        Merge(
            spec,
            (spec.File is null ? default : await full.ReadRowsAsync(spec.File, cancellation)).Span,
            changed.Span
        );

    private ReadOnlyMemory<byte> Merge(FileSpec spec, ReadOnlySpan<byte> saved, ReadOnlySpan<byte> changed)
    {
        var range = spec.Range;
        var rangeDeletions = changes.RangeDeletionsIn(spec.Range);
        var merged = new ArrayBufferWriter<byte>();
        var next = PackedRow.All(changed);
        var hasChange = next.MoveNext();
        foreach (var row in PackedRow.All(saved))
        {
            byte[] key = [.. spec.Prefix.Span, .. row.Key];
            for (; hasChange && next.Current.Key.SequenceCompareTo(key) < 0; hasChange = next.MoveNext())
                Apply(new BackupLogRow(next.Current));
            if (
                !(hasChange && next.Current.Key.SequenceEqual(key))
                && RegionKeys.Contains(range.Start.Span, range.End.Span, key)
            )
                Put(key, row.Value, commitTs: 0);
        }

        for (; hasChange; hasChange = next.MoveNext())
            Apply(new BackupLogRow(next.Current));
        return merged.WrittenMemory;

        void Apply(BackupLogRow change)
        {
            if (change.Kind == BackupLogRow.Put)
                Put(change.Key, change.Value, change.CommitTs);
        }

        void Put(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, ulong commitTs)
        {
            foreach (var deleted in rangeDeletions)
            {
                if (deleted.Ts >= commitTs && RegionKeys.Contains(deleted.Start.Span, deleted.End.Span, key))
                    return;
            }

            PackedRow.Write(merged, key[range.Prefix.Length..], value, validUntil: 0);
        }
    }
}
