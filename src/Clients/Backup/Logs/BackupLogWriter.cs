using System.Buffers;
using TiKvActors.Backup.Format;
using TiKvActors.Client;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Logs;

/// <summary>
/// Appends changes to a log. Each checkpoint writes a data file, and then replaces the file of the current segment.
/// Neither is shared with another writer, so one that has been replaced and still runs is harmless. Not thread-safe.
/// </summary>
/// <param name="from">The writer gets all changes after this timestamp.</param>
/// <param name="segmentLength">The difference of timestamps after which a new segment begins.</param>
internal sealed class BackupLogWriter(LogFiles log, ulong from, ulong segmentLength)
{
    private const int MaxFilesInSegment = 512;

    private readonly ulong _from = from;
    private readonly ArrayBufferWriter<byte> _rows = new();
    private readonly List<DataFile> _files = [];
    private (string File, ulong From) _segment = (LogFiles.NewSegmentName(from), from);
    private ulong _lastCommitTs;
    private (string File, ulong Timestamp, ManifestContent Content)? _lastCheckpoint;

    /// <summary>The size of the files that were written during the current segment.</summary>
    private long _storedBytes;

    public async Task AppendAsync(IEnumerable<KeyChange> changes, CancellationToken cancellation)
    {
        foreach (var change in changes)
        {
            BackupLogRow.Write(_rows, change);
            _lastCommitTs = Math.Max(_lastCommitTs, change.CommitTimestamp);
            if (_rows.WrittenCount >= BackupFiles.FileBytes)
                await FlushAsync(cancellation);
        }
    }

    /// <summary>Makes the log durable up to a timestamp, whose changes were all appended.</summary>
    /// <param name="summary">Describes the cluster, as for a full backup. So does <paramref name="content"/>.</param>
    public async Task CheckpointAsync(
        ulong timestamp,
        ManifestSummary summary,
        ManifestContent content,
        CancellationToken cancellation
    )
    {
        if (_lastCheckpoint is { } last && !await log.HasSegmentAsync(last.File, cancellation))
            throw new BackupException($"log {log} was deleted while it was written");
        if (_lastCheckpoint is null)
            await log.EnsureEndAsync(cancellation);
        // New grants begin a segment, so that the old one has the right grants for all its time.
        if (_lastCheckpoint is { } old && old.Content.Policies?.ChangedAt != content.Policies?.ChangedAt)
            BeginSegment(old.Timestamp);
        await FlushAsync(cancellation);
        summary = summary with { Timestamp = _segment.From, EndTimestamp = timestamp, StoredBytes = _storedBytes };
        if (_segment.From != _from)
            summary = summary with { GapFrom = null };
        // A restore to a time before a keyspace was disabled, or a setting was changed, must not repeat that. So a
        // change ends the segment.
        var before = _lastCheckpoint?.Content ?? content;
        var keyspaces = before.Keyspaces.UnionBy(content.Keyspaces, keyspace => keyspace.Id);
        await log.WriteSegmentAsync(
            _segment.File,
            summary,
            before with
            {
                Keyspaces = [.. keyspaces],
                Sections = content.Sections,
                Policies = content.Policies,
                LogFiles = _files,
            },
            cancellation
        );
        if (_lastCheckpoint?.File != _segment.File)
            await log.WriteEndAsync(timestamp, cancellation);
        _lastCheckpoint = (_segment.File, timestamp, content);
        if (
            timestamp - _segment.From < segmentLength
            && _files.Count < MaxFilesInSegment
            && ManifestCodec.AreEqual(before, content)
        )
            return;
        BeginSegment(timestamp);
    }

    private void BeginSegment(ulong timestamp)
    {
        _segment = (LogFiles.NewSegmentName(timestamp), timestamp);
        _storedBytes = 0;
        _files.RemoveAll(file => LogFiles.TimestampOf(file.Name) <= timestamp);
    }

    private async Task FlushAsync(CancellationToken cancellation)
    {
        if (_rows.WrittenCount == 0)
            return;
        var name = LogFiles.NewDataFileName(_lastCommitTs);
        _files.Add(
            await log.Rows.WriteRowsAsync(name, _rows.WrittenMemory, RowsChecksum.Of(_rows.WrittenSpan), cancellation)
        );
        _storedBytes += _files[^1].StoredBytes;
        _rows.ResetWrittenCount();
        _lastCommitTs = 0;
    }
}
