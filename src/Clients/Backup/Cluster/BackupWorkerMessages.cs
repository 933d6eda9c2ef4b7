using TiKvActors.Backup.Format;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Cluster;

/// <summary>Converts ranges and files to the messages that jobs and nodes exchange, and back.</summary>
internal static class BackupWorkerMessages
{
    public static BackupFile ToMessage(this DataFile file) =>
        new()
        {
            Name = file.Name,
            StoredBytes = file.StoredBytes,
            Sha256 = file.Sha256,
            RowCount = file.Rows.Keys,
            RowBytes = file.Rows.Bytes,
            Checksum = file.Rows.Checksum,
        };

    public static BackupPart ToMessage(this RowRange range, DataFile? file = null) =>
        new()
        {
            Space = range.ToSpace(),
            StartKey = range.Start,
            EndKey = range.End,
            File = file?.ToMessage(),
        };

    public static BackupPart ToMessage(this SavedRange part) =>
        new()
        {
            StartKey = part.Start,
            EndKey = part.End,
            File = part.File?.ToMessage(),
        };

    /// <summary>Refuses a name that could lead out of the backup's directory.</summary>
    public static DataFile ToFile(this BackupFile? file) =>
        file is not null && BackupFiles.IsDataFile(file.Name)
            ? new DataFile(
                file.Name,
                file.StoredBytes,
                file.Sha256,
                new RowsChecksum(file.RowCount, file.RowBytes, file.Checksum)
            )
            : throw new BackupException("the message names no data file of a backup");

    public static RowRange ToRange(this BackupPart? part) =>
        part is { Space: { } space }
            ? new RowRange(space.Kind, Keyspace: null, space.Prefix, part.StartKey, part.EndKey, space.Cf)
            : throw new BackupException("the message names no range");

    public static SavedRange ToPart(this BackupPart part) => new(part.StartKey, part.EndKey, part.File?.ToFile());
}
