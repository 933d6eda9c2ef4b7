using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;

namespace TiKvActors.Storage.Sst;

/// <summary>What the SST files in a directory of staging/ are for.</summary>
internal enum StagingKind
{
    /// <summary>A snapshot that this store receives.</summary>
    Snapshot,

    /// <summary>An upload of an import.</summary>
    Import,

    /// <summary>The current file of a snapshot that this store sends.</summary>
    Outgoing,
}

/// <summary>Identifies a directory in staging/.</summary>
/// <param name="Number">The index of a received snapshot; otherwise a serial number.</param>
internal readonly record struct StagingId(StagingKind Kind, ulong RegionId, ulong Term, ulong Number)
{
    public static StagingId OfSnapshot(ulong regionId, ulong index, ulong term) =>
        new(StagingKind.Snapshot, regionId, term, index);

    public static StagingId OfImport(ulong regionId, ImportedFiles files) =>
        new(StagingKind.Import, regionId, files.Term, files.Number);

    public static StagingId Of(SnapshotKey key) =>
        new(key.IsImport ? StagingKind.Import : StagingKind.Snapshot, key.RegionId, key.Term, key.Index);

    /// <returns>Null if the name is not one that <see cref="ToString"/> returns.</returns>
    internal static StagingId? Parse(string name)
    {
        var parts = name.Split('-');
        var kind = StagingKind.Snapshot;
        var hasKind = parts.Length == 3 || (parts.Length == 4 && Enum.TryParse(parts[3], ignoreCase: true, out kind));
        return
            hasKind
            && ulong.TryParse(parts[0], out var regionId)
            && ulong.TryParse(parts[1], out var term)
            && ulong.TryParse(parts[2], out var number)
            ? new StagingId(kind, regionId, term, number)
            : null;
    }

    /// <summary>Returns the directory's name.</summary>
    public override string ToString() =>
        Kind == StagingKind.Snapshot
            ? $"{RegionId}-{Term}-{Number}"
            : $"{RegionId}-{Term}-{Number}-{Kind}".ToLowerInvariant();
}
