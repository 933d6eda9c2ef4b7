using TiKvActors.Placement.Backups;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Backups;

/// <summary>
/// One attempt at a scheduled backup: it deletes abandoned backups, takes the new one, and then deletes expired ones.
/// It deletes nothing while the location holds backups of a diverged copy of the cluster, because this cluster may not
/// be the original.
/// </summary>
internal sealed class BackupAttempt(IBackupClient client, StartBackup order, CancellationToken cancellationToken)
{
    public const string NotShared = "the PD nodes don't share the directory or key";

    private string? _warning;

    /// <returns>The outcome for <see cref="BackupEnded"/>.</returns>
    public async Task<BackupRun> RunAsync(Action<BackupRunProgress> report)
    {
        var stored = await client.ListAsync(order.Spec.Location, cancellationToken).ConfigureAwait(false);
        // A copy of the cluster has the same schedule, and so chooses the same names.
        if (stored.Any(b => b.Name == order.Name))
        {
            var diverged = await FindDivergedAsync().ConfigureAwait(false);
            if (diverged.Contains(order.Name))
                return new BackupRun { Error = $"a backup of another history has the name {order.Name} already" };
        }

        // The members or their mounts may have changed. The node that has the earlier backups may continue.
        var unshared = await client.ProbeAsync(order.Spec, cancellationToken).ConfigureAwait(false);
        if (unshared is not null)
            _warning = $"{NotShared} ({unshared})";
        var isEmptyDirectory = stored.Count == 0 && Path.IsPathFullyQualified(order.Spec.Location);
        var hasOwn = stored.Any(b => b.Name == order.Name) || order.Series.Before(order.Name, Names(_ => true)).Any();
        if (order.HasEarlierBackup && !hasOwn && (isEmptyDirectory || unshared is not null))
            return new BackupRun
            {
                Error =
                    $"PD's node sees none of the schedule's backups in {order.Spec.Location}: mount the shared storage "
                    + "there. If they were deleted, remove the schedule and add it again",
            };

        // Abandoned backups go first, because they may be what fills the disk.
        await DeleteAsync(order.Series.Abandoned(Names(b => !b.IsComplete && !b.IsDamaged), order.Name))
            .ConfigureAwait(false);
        // PD may have moved after the backup was complete, and before it learned of that.
        var backup = stored.FirstOrDefault(b => b.IsComplete && b.Name == order.Name)
            ?? await client.CreateAsync(order.Spec, order.Name, report, cancellationToken).ConfigureAwait(false);
        var loss = await client.CheckFilesAsync(order.Spec, order.Name, cancellationToken).ConfigureAwait(false);
        if (loss is not null)
            return new BackupRun { Error = loss };

        // An unfinished restore may need an older backup. So a backup without the restore's keys only replaces other
        // such backups.
        var alike = Names(b => b.IsComplete && b.OmitsImports == backup.OmitsImports);
        var replaced = backup.OmitsImports ? alike : Names(b => b.IsComplete || b.IsDamaged || b.OmitsImports);
        var kept = await FindKeptAsync(alike).ConfigureAwait(false);
        var expired = order.Series.Expired(kept, [.. replaced.Except(kept)], order.Name);
        await DeleteAsync(expired).ConfigureAwait(false);
        return new BackupRun
        {
            IsComplete = true,
            Keys = backup.Keys,
            Bytes = backup.Bytes,
            StoredBytes = backup.StoredBytes,
            Error = _warning ?? "",
        };

        string[] Names(Func<StoredBackup, bool> which) => [.. stored.Where(which).Select(b => b.Name)];
    }

    /// <summary>Returns the earlier backups that count as kept: the newest ones whose files are all there.</summary>
    private async Task<List<string>> FindKeptAsync(string[] complete)
    {
        var kept = new List<string>();
        foreach (var name in order.Series.Before(order.Name, complete).Reverse())
        {
            if (kept.Count + 1 >= order.Spec.KeepCount)
                break;
            var loss = await client.CheckFilesAsync(order.Spec, name, cancellationToken).ConfigureAwait(false);
            if (loss is null)
                kept.Add(name);
            else
                _warning ??= $"the old backup {name} doesn't count as kept: {loss}";
        }

        return kept;
    }

    private Task<IReadOnlyList<string>> FindDivergedAsync() =>
        client.FindDivergedAsync(order.Spec.Location, cancellationToken);

    /// <summary>Deletes what it can. A failure goes into the outcome, but must not prevent new backups.</summary>
    private async Task DeleteAsync(IEnumerable<string> names)
    {
        IReadOnlyList<string>? diverged = null;
        foreach (var name in names)
        {
            try
            {
                diverged ??= await FindDivergedAsync().ConfigureAwait(false);
                if (diverged.Count > 0)
                    return;
                await client.DeleteAsync(order.Spec.Location, name, cancellationToken).ConfigureAwait(false);
            }
            catch (Exception e) when (!cancellationToken.IsCancellationRequested)
            {
                _warning ??= $"the old backup {name} was not deleted: {e.Message}";
            }
        }
    }
}
