using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Format;

/// <summary>
/// Fits a backup to a cluster whose keyspace ids have another width. The keys that begin with 'r' or 'x' and no zero
/// byte belong to keyspaces in one of them, and to transactions without a keyspace in the other.
/// </summary>
internal static class KeyspaceSections
{
    /// <summary>Returns whether a section covers the wide ids of keyspaces that were never created.</summary>
    public static bool CoversWideIds(Content content, Section section) =>
        IsOutsideOfKeyspaces(content, section) && section.Range.End == RangeOf(section, KeyspaceKeys.Wide).End;

    /// <summary>Returns the sections without the keys that mean something else in the cluster.</summary>
    /// <exception cref="BackupException">There are rows with such keys.</exception>
    public static async Task<List<Section>> FitAsync(
        Content content,
        IEnumerable<Section> sections,
        KeyspaceKeys cluster,
        IRowFiles files,
        CancellationToken cancellation
    )
    {
        var fitted = new List<Section>();
        foreach (var section in sections)
        {
            var (start, end) = BoundsIn(cluster, content, section);
            if (start == section.Range.Start && end == section.Range.End)
            {
                fitted.Add(section);
                continue;
            }

            var parts = new List<Part>();
            foreach (var part in section.Parts)
            {
                var kept = part with
                {
                    Start = KeyRanges.MaxStart(part.Start, start),
                    End = KeyRanges.MinEnd(part.End, end),
                };
                if (kept != part && part.File is not null)
                    CheckRows((await files.ReadRowsAsync(part.File, cancellation)).Span, kept, cluster, files);
                if (KeyRanges.Overlaps(part.Start, part.End, start, end))
                    parts.Add(kept);
            }

            if (parts.Count > 0)
                fitted.Add(new Section(section.Range with { Start = start, End = end }, parts));
        }

        return fitted;
    }

    private static (ByteString Start, ByteString End) BoundsIn(KeyspaceKeys cluster, Content content, Section section)
    {
        var start = section.Range.Start;
        var end = section.Range.End;
        if (!IsOutsideOfKeyspaces(content, section))
            return (start, end);
        if (!cluster.IsWide)
            return CoversWideIds(content, section) ? (start, RangeOf(section, cluster).End) : (start, end);
        if (KeyspaceKeys.Narrow.Contains(start.Span) || CoversWideIds(content, section))
            return (start, end);
        return (Widen(start), Widen(end));
    }

    /// <summary>Moves a bound of the keys of keyspaces to where it is with wide ids.</summary>
    private static ByteString Widen(ByteString bound)
    {
        var narrow = KeyspaceKeys.Narrow;
        if (bound == narrow.Raw.Start || bound == narrow.Transactional.Start)
            return ByteString.CopyFrom(bound[0]);
        if (bound == narrow.Raw.End || bound == narrow.Transactional.End)
            return ByteString.CopyFrom((byte)(bound[0] + 1));
        return bound;
    }

    private static bool IsOutsideOfKeyspaces(Content content, Section section) =>
        content.Keyspaces.Count > 0 && section.Range.Keyspace is null;

    private static (ByteString Start, ByteString End) RangeOf(Section section, KeyspaceKeys keyspaces) =>
        section.Range.Kind == KeyKind.Raw ? keyspaces.Raw : keyspaces.Transactional;

    private static void CheckRows(ReadOnlySpan<byte> rows, Part kept, KeyspaceKeys cluster, IRowFiles files)
    {
        foreach (var row in PackedRow.All(rows))
        {
            if (RegionKeys.Contains(kept.Start.Span, kept.End.Span, row.Key))
                continue;
            var owner = cluster.IsWide
                ? "a transaction without a keyspace"
                : $"a keyspace with an id above {cluster.MaxId}";
            throw new BackupException(
                $"backup {files} has key {KeyText.Brief(row.Key)} of {owner}: restore it into a cluster that was "
                    + $"created with tikv.pd.wide-keyspace-ids = {(cluster.IsWide ? "off" : "on")}, "
                    + "or restore single keyspaces (tkv: --keyspace)"
            );
        }
    }
}
