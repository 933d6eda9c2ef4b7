using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Jobs;

/// <summary>Restores the grants, limits and backup schedules of a whole cluster into one that has no grants.</summary>
internal sealed class PolicyRestore(
    BulkClient cluster,
    RestoreOptions options,
    SavedPolicies saved,
    SavedPolicies existing
)
{
    private const string SkipOption = "RestoreOptions.SkipGrants (tkv: --skip-grants)";

    /// <summary>Checks the target, and changes nothing.</summary>
    /// <returns>Null if the restore leaves the policies as they are.</returns>
    /// <exception cref="InvalidRequestException">The target would leave protected keys open.</exception>
    public static async Task<PolicyRestore?> PrepareAsync(
        BulkClient cluster,
        Manifest manifest,
        RestoreOptions options,
        CancellationToken cancellation
    )
    {
        if (options is not { Keyspace: null, IntoKeyspace: null } || !BackupPlan.IsOfCluster(manifest.Summary.Scope))
            return null;
        var existing = await BackupPlan.ReadPoliciesAsync(cluster, cancellation);
        var saved = manifest.Content!.Policies;
        var needsAccessControl =
            saved is { Access.IsEnabled: true } && !existing.Access.IsEnabled && !options.SkipGrants;
        if (needsAccessControl && cluster.Connection.Environment.Options.Tls is null)
            throw Unprotected("has no TLS: set tikv.tls");
        if (existing.Access.Grants.Count > 0)
        {
            if (needsAccessControl)
                throw Unprotected(
                    "has grants that it doesn't enforce: remove them to get the backup's, or run tkv ctl access enable"
                );
            options.OnNotice?.Invoke(
                "the cluster has grants, so its grants, limits and backup schedules stay as they are; "
                    + StateOf(existing.Access)
            );
            return null;
        }

        if (saved is null)
        {
            options.OnNotice?.Invoke(
                "warning: the backup is from a release that saved no grants, limits or backup schedules. "
                    + "Set them again: access control is off"
            );
            return null;
        }

        return new PolicyRestore(cluster, options, saved, existing);
    }

    /// <summary>Restores the policies. Their keyspaces must exist.</summary>
    public async Task RunAsync(CancellationToken cancellation)
    {
        foreach (
            var limit in saved.Access.Limits.ExceptBy(existing.Access.Limits.Select(l => l.Keyspace), l => l.Keyspace)
        )
            await RestoreOrWarnAsync($"the limits of keyspace {limit.Keyspace}", () =>
                ChangeAsync(new() { Limit = limit }, cancellation)
            );
        foreach (var spec in saved.Schedules.ExceptBy(existing.Schedules.Select(s => s.Name), s => s.Name))
            await RestoreOrWarnAsync($"backup schedule {spec.Name} (paused)", () => AddPausedAsync(spec, cancellation));

        // The grants come last, because a resumed restore skips everything here once the cluster has them.
        if (saved.Access.Grants.Count == 0)
            return;
        if (options.SkipGrants)
            options.OnNotice?.Invoke("the backup's grants are skipped; access control is off");
        else
            await RestoreGrantsAsync(cancellation);
    }

    private static InvalidRequestException Unprotected(string problemAndRemedy) =>
        new(
            $"the backup is of a cluster with access control, but this one {problemAndRemedy}, "
                + $"or open the keys to every client with {SkipOption}"
        );

    private static string StateOf(AccessPolicy policy) => $"access control is {(policy.IsEnabled ? "on" : "off")}";

    private static List<string> UsersOf(IEnumerable<Grant> grants) =>
        [.. grants.Select(grant => grant.User).Distinct()];

    private static List<string> AdminsOf(AccessPolicy policy) =>
        UsersOf(policy.Grants.Where(grant => grant.Privilege == Grant.Types.Privilege.Admin));

    private async Task RestoreGrantsAsync(CancellationToken cancellation)
    {
        ChangeAccessResponse response;
        try
        {
            response = await ChangeAsync(new() { Restore = saved.Access }, cancellation);
        }
        catch (ServerErrorException e)
        {
            throw new BackupException($"cannot restore the grants: {e.Message}. To go without, use {SkipOption}", e);
        }

        var users = string.Join(", ", UsersOf(saved.Access.Grants));
        options.OnNotice?.Invoke($"restored the grants of {users}; {StateOf(response.Policy)}");
        foreach (var user in AdminsOf(response.Policy).Except(AdminsOf(saved.Access)))
            options.OnNotice?.Invoke($"user {user} got the grant admin, so that you are not locked out");
        foreach (var node in response.UnconfirmedNodes)
            options.OnNotice?.Invoke($"node {node} has not confirmed the grants; it gets them when it reaches PD");
    }

    /// <summary>Makes a change whose refusal must not prevent the restore of the keys.</summary>
    private async Task RestoreOrWarnAsync(string what, Func<Task> change)
    {
        try
        {
            await change();
            options.OnNotice?.Invoke($"restored {what}");
        }
        catch (ServerErrorException e)
        {
            options.OnNotice?.Invoke($"warning: cannot restore {what}: {e.Message}");
        }
    }

    private async Task AddPausedAsync(BackupScheduleSpec spec, CancellationToken cancellation)
    {
        var added = await cluster.AskPdAsync<BackupScheduleResponse>(
            "adding a backup schedule",
            () => new AddBackupScheduleRequest { Spec = spec, IsPaused = true },
            cancellation
        );
        // Release 1.0.0-rc.1 ignores IsPaused.
        if (!added.Schedule.Record.IsPaused)
            await cluster.Admin.BackupSchedules.PauseAsync(spec.Name, cancellation);
    }

    private Task<ChangeAccessResponse> ChangeAsync(ChangeAccessRequest request, CancellationToken cancellation) =>
        cluster.AskPdAsync<ChangeAccessResponse>("change of access", request.Clone, cancellation);
}
