using TiKvActors.Client;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Format;

/// <summary>Finds keys in a section of a backup, and reads only the files that may have them.</summary>
internal sealed class SectionReader(IBackupDataFiles files, ManifestSection section)
{
    private DataFile? _file;
    private ReadOnlyMemory<byte> _rows;

    /// <param name="range">Must have an end.</param>
    /// <returns>Null if the range has no keys.</returns>
    public async Task<Pair?> ReadFirstAsync(KeyRange range, CancellationToken cancellation)
    {
        var start = section.Range.RequestKeyOf(range.Start.Span);
        var end = section.Range.RequestKeyOf(range.End.Span);
        foreach (var part in section.Parts)
        {
            if (part.File is null || !KeyRanges.Overlaps(part.Start, part.End, start, end))
                continue;
            if (part.File != _file)
                _rows = await files.ReadRowsAsync(part.File, cancellation);
            _file = part.File;
            foreach (var row in PackedRow.All(_rows.Span))
            {
                if (RegionKeys.Contains(range.Start.Span, range.End.Span, row.Key))
                    return new Pair(row.Key.ToArray(), row.Value.ToArray());
            }
        }

        return null;
    }
}
