using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Format;

/// <summary>
/// Handles the backups of earlier builds, in which the keyspaces that were never created reach up to "s" and "y".
/// Keys with an id above <see cref="KeyspaceId.MaxValue"/> now belong to transactions without a keyspace.
/// </summary>
internal static class HighKeyspaces
{
    /// <summary>Returns whether a section of a backup covers such ids.</summary>
    public static bool AreIn(Content content, Section section) =>
        content.Keyspaces.Count > 0
        && section.Range.Keyspace is null
        && section.Range.End.Span.SequenceEqual(section.Range.Kind == KeyKind.Raw ? "s"u8 : "y"u8);

    /// <summary>Returns a section that covers such ids without them.</summary>
    /// <exception cref="BackupException">They have rows.</exception>
    public static async Task<Section> CutOffAsync(Section section, IRowFiles files, CancellationToken cancellation)
    {
        var end = section.Range.Kind == KeyKind.Raw ? KeyspaceKeys.Raw.End : KeyspaceKeys.Transactional.End;
        var parts = new List<Part>();
        foreach (var part in section.Parts)
        {
            if (part.File is not null && KeyRanges.Compare(part.End, end) > 0)
                CheckRows((await files.ReadRowsAsync(part.File, cancellation)).Span, end, files);
            if (KeyRanges.Compare(part.Start, end) < 0)
                parts.Add(part with { End = KeyRanges.MinEnd(part.End, end) });
        }

        return new Section(section.Range with { End = end }, parts);
    }

    private static void CheckRows(ReadOnlySpan<byte> rows, ByteString end, IRowFiles files)
    {
        foreach (var row in PackedRow.All(rows))
        {
            if (row.Key.SequenceCompareTo(end.Span) >= 0)
                throw new BackupException(
                    $"backup {files} has key {KeyText.Brief(row.Key)} of a keyspace with an id above "
                        + $"{KeyspaceId.MaxValue}: restore single keyspaces (tkv: --keyspace), "
                        + "or use the build that made the backup"
                );
        }
    }
}
