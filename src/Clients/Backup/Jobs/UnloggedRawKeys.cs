using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Imports;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Jobs;

/// <summary>
/// Chooses the raw keys of a restore to a point in time. No log has their changes, so they are those of the full
/// backup, and a target that has its own keeps them.
/// </summary>
/// <param name="full">The backup on which the log is replayed.</param>
/// <param name="time">The time that is restored.</param>
internal sealed class UnloggedRawKeys(BulkClient cluster, RestoreOptions options, BackupInfo full, DateTimeOffset time)
{
    /// <summary>Removes the raw sections that must not be restored, and tells the user about all of them.</summary>
    /// <param name="findPlace">Returns a range's target; null if its keyspace doesn't exist yet.</param>
    public async Task NarrowAsync(
        List<ManifestSection> sections,
        Func<RowRange, RowRange?> findPlace,
        CancellationToken cancellation
    )
    {
        if (!BackupPlan.HasBothKinds(full.Scope))
        {
            options.OnNotice?.Invoke($"backup {full.Name} has no raw keys: restore those from another backup");
            return;
        }

        var places = sections.Select(section => findPlace(section.Range)).OfType<RowRange>().ToList();
        var unfinished = await new ImportRecords(cluster).FindOverlappingAsync(places, cancellation);
        foreach (var section in sections.FindAll(IsRaw))
        {
            if (findPlace(section.Range) is not { } place)
                continue;
            // A restore that resumes must choose what it has chosen before.
            var isFree = unfinished is { State: not ImportState.Aborted }
                ? ImportRecords.Overlaps(unfinished, [place])
                : await IsEmptyAsync(place, cancellation);
            if (isFree)
                continue;
            sections.Remove(section);
            options.OnNotice?.Invoke($"skipping the {place}, because the cluster has some");
        }

        if (!sections.Exists(IsRaw))
            return;
        var age = TimeSpan.FromSeconds((long)(time - full.Time).TotalSeconds);
        options.OnNotice?.Invoke(
            $"the log has no raw keys, so they are those of backup {full.Name}, which began at "
                + $"{Timeline.TextOf(full.Time.ToUnixTimeMilliseconds())}, {age} before the restored time"
        );
        foreach (var id in full.OmittedImports)
            options.OnNotice?.Invoke($"that backup lacks any raw keys of import {id}, which was unfinished");
    }

    private static bool IsRaw(ManifestSection section) => section.Range.Kind == KeyKind.Raw;

    private async Task<bool> IsEmptyAsync(RowRange place, CancellationToken cancellation)
    {
        try
        {
            await new ImportJob(cluster, options).CheckTargetAsync(source: "", [place], cancellation);
            return true;
        }
        catch (TargetNotEmptyException)
        {
            return false;
        }
    }
}
