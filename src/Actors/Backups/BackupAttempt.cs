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
    private string? _deletionError;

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

        // Abandoned backups go first, because they may be what fills the disk.
        await DeleteAsync(order.Series.Abandoned(Names(b => !b.IsComplete && !b.IsDamaged), order.Name))
            .ConfigureAwait(false);
        // PD may have moved after the backup was complete, and before it learned of that.
        var backup = stored.FirstOrDefault(b => b.IsComplete && b.Name == order.Name)
            ?? await client.CreateAsync(order.Spec, order.Name, report, cancellationToken).ConfigureAwait(false);
        // An unfinished restore may need an older backup. So a backup without the restore's keys only replaces other
        // such backups.
        var whole = Names(b => b.IsComplete && !b.OmitsImports);
        var expired = backup.OmitsImports
            ? order.Series.Expired(Names(b => b.IsComplete && b.OmitsImports), [], order.Name)
            : order.Series.Expired(whole, Names(b => b.IsDamaged || b.OmitsImports), order.Name);
        await DeleteAsync(expired).ConfigureAwait(false);
        return new BackupRun
        {
            IsComplete = true,
            Keys = backup.Keys,
            Bytes = backup.Bytes,
            StoredBytes = backup.StoredBytes,
            Error = _deletionError ?? "",
        };

        string[] Names(Func<StoredBackup, bool> which) => [.. stored.Where(which).Select(b => b.Name)];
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
                _deletionError ??= $"the old backup {name} was not deleted: {e.Message}";
            }
        }
    }
}
