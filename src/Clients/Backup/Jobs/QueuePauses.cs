using System.Buffers;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Imports;
using TiKvActors.Client;
using TiKvActors.Client.Queues;
using TiKvActors.Client.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Jobs;

/// <summary>
/// The keys that a restore adds to a section, so that its queues are paused: their jobs may have run since the backup.
/// They are imported with the other rows, so no worker ever sees a queue without them.
/// </summary>
/// <param name="keys">The key of each queue that was not paused, in key order.</param>
internal sealed class QueuePauses(List<(string Queue, TikvBytes Key)> keys)
{
    private static ReadOnlySpan<byte> Value => "restored"u8;

    public static async Task<QueuePauses> FindAsync(
        IBackupDataFiles files,
        ManifestSection section,
        CancellationToken cancellation
    )
    {
        var keys = new List<(string, TikvBytes)>();
        if (section.Range.Kind != KeyKind.Transactional)
            return new QueuePauses(keys);
        var reader = new SectionReader(files, section);
        await foreach (var queue in QueueSummary.FindAllAsync(reader.ReadFirstAsync, cancellation))
        {
            TikvBytes key = queue.Table.Paused;
            if (Contains(section.Range, key) && await reader.ReadFirstAsync(KeyRange.Key(key), cancellation) is null)
                keys.Add((queue.Name, key));
        }

        return new QueuePauses(keys);
    }

    /// <param name="place">The target of a part of the section.</param>
    /// <returns>The part's rows with the pauses; null if it has neither.</returns>
    public ImportChunkSource? ChunkOf(RowRange place, IBackupDataFiles files, DataFile? file)
    {
        var added = keys.Select(pause => pause.Key).Where(key => Contains(place, key)).ToList();
        if (added.Count == 0)
            return file is null ? null : ImportChunkSource.Of(place, files, file);
        return new(async cancellation =>
        {
            var rows = file is null ? default : await files.ReadRowsAsync(file, cancellation);
            return new ImportChunk(place, Merge(rows.Span, new(added)));
        });
    }

    /// <summary>Returns the checksum of the cluster's rows, without the pauses that a restore has left.</summary>
    /// <param name="place">The target of the section.</param>
    public async Task<RowsChecksum> SubtractAsync(
        RowsChecksum sum,
        BulkClient cluster,
        RowRange place,
        CancellationToken cancellation
    )
    {
        foreach (var (_, key) in keys)
        {
            var start = place.RequestKeyOf(key.Span);
            var range = place with { Start = start, End = KeyRanges.After(start) };
            var row = Merge([], new([key]));
            var (pause, found) = await PagedRowReader.CompareAsync(cluster, range, row, importId: 0, cancellation);
            if (found == pause)
                sum -= pause;
        }

        return sum;
    }

    /// <param name="place">The target of the section.</param>
    /// <returns>Null if the restore has paused no queue.</returns>
    public string? NoticeFor(RowRange place) =>
        keys.Count == 0 ? null : Describe(keys.Select(pause => pause.Queue), "since the backup", place.Keyspace);

    /// <summary>Returns the notice of a restore or a flashback that has paused queues.</summary>
    public static string Describe(IEnumerable<string> queues, string since, string? keyspace) =>
        $"these queues are paused, because their jobs may have run {since}: "
        + $"{string.Join(", ", queues.Select(StoredTable.Escape))}. To run the jobs, call "
        + $"ResumeAsync, or tkv queue resume NAME{(keyspace is null ? "" : $" --keyspace {keyspace}")}";

    private static bool Contains(RowRange range, TikvBytes key) =>
        RegionKeys.Contains(range.Start.Span, range.End.Span, range.RequestKeyOf(key.Span).Span);

    private static ReadOnlyMemory<byte> Merge(ReadOnlySpan<byte> rows, Queue<TikvBytes> added)
    {
        var merged = new ArrayBufferWriter<byte>();
        foreach (var row in PackedRow.All(rows))
        {
            while (added.TryPeek(out var next) && next.Span.SequenceCompareTo(row.Key) < 0)
                PackedRow.Write(merged, added.Dequeue().Span, Value, validUntil: 0);
            merged.Write(row.Bytes);
        }

        foreach (var key in added)
            PackedRow.Write(merged, key.Span, Value, validUntil: 0);
        return merged.WrittenMemory;
    }
}
