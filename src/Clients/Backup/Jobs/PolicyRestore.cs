using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Backup.Jobs;

/// <summary>
/// Gives the restore of a whole cluster its grants, limits and backup schedules. Refuses any restore that would open
/// keys to other users, and lists what it skips.
/// </summary>
internal sealed class PolicyRestore
{
    private const string SkipOption = "RestoreOptions.SkipGrants (tkv: --skip-grants)";

    private readonly BulkClient _cluster;
    private readonly RestoreOptions _options;
    private readonly Manifest _manifest;

    /// <summary>The target of the restore; null if that is the whole cluster.</summary>
    private readonly string? _keyspace;

    private readonly SavedPolicies? _saved;

    /// <param name="firstKeyspace">The keyspace of the first keys that are taken from the backup.</param>
    public PolicyRestore(BulkClient cluster, RestoreOptions options, Manifest manifest, string? firstKeyspace)
    {
        _cluster = cluster;
        _options = options;
        _manifest = manifest;
        _saved = manifest.Content!.Policies;
        if (options is { Keyspace: null, IntoKeyspace: null } && BackupPlan.IsOfCluster(manifest.Summary.Scope))
            return;
        var unnamed = cluster.ApiVersion == APIVersion.V2 ? KeyspaceKeys.NoKeyspace : BackupPlan.DefaultKeyspace;
        var source = firstKeyspace ?? unnamed;
        _keyspace = options.IntoKeyspace ?? source;
        _saved = _saved?.OfKeyspace(source, _keyspace);
    }

    /// <summary>Checks the target, and changes nothing.</summary>
    /// <exception cref="InvalidRequestException">The keys would not have the grants of their backup.</exception>
    public async Task CheckAsync(CancellationToken cancellation)
    {
        if (_saved is null || _options.SkipGrants)
            return;
        var problem = _keyspace is null
            ? await CheckClusterAsync(_saved, cancellation)
            : await CheckKeyspaceAsync(_saved, cancellation);
        if (problem is not null)
            throw new InvalidRequestException(
                $"{problem}. To restore the keys, and leave access to this cluster as it is, use {SkipOption}"
            );
    }

    /// <summary>Restores the policies, whose keyspaces must exist. With the grants, PD commits the import.</summary>
    public async Task RunAsync(ulong importId, CancellationToken cancellation)
    {
        if (_saved is null || _keyspace is not null)
            return;
        var existing = await BackupPlan.ReadPoliciesAsync(_cluster, cancellation);
        foreach (
            var limit in _saved.Access.Limits.ExceptBy(existing.Access.Limits.Select(l => l.Keyspace), l => l.Keyspace)
        )
            await RestoreOrWarnAsync($"the limits of keyspace {limit.Keyspace}", () =>
                ChangeAsync(new() { Limit = limit }, cancellation)
            );
        foreach (var spec in _saved.Schedules.ExceptBy(existing.Schedules.Select(s => s.Name), s => s.Name))
            await RestoreOrWarnAsync($"backup schedule {spec.Name} (paused)", () => AddPausedAsync(spec, cancellation));
        if (_saved.HasGrants && !_options.SkipGrants)
            await RestoreGrantsAsync(_saved.Access, importId, cancellation);
    }

    /// <summary>Lists what the backup has, and the cluster still lacks after the restore.</summary>
    public async Task ListSkippedAsync(CancellationToken cancellation)
    {
        var content = _manifest.Content!;
        if (!_options.WithSettings)
        {
            const string Remedy = "; RestoreOptions.WithSettings (tkv: --with-settings) restores them";
            List("settings", content.Settings.Keys, Remedy);
            List("placement rules", content.PlacementRules.Select(rule => rule.Name), Remedy);
        }

        var existing = await BackupPlan.ReadPoliciesAsync(_cluster, cancellation);
        var state = StateOf(existing.Access);
        if (_saved is null)
        {
            Notify(
                "warning: the backup is from a release that saved no grants, limits or backup schedules. "
                    + $"Set them again: {state}"
            );
            return;
        }

        var saved = AccessInfo.Of(_saved.Access);
        var present = AccessInfo.Of(existing.Access);
        List("limits of", saved.Limits.Except(present.Limits).Select(limit => limit.Keyspace));
        List("backup schedules", _saved.Schedules.Except(existing.Schedules).Select(spec => spec.Name));
        List("grants", saved.Grants.Except(present.Grants).Select(grant => grant.Describe()), $"; {state}");

        void List(string kind, IEnumerable<string> names, string remark = "")
        {
            if (string.Join(", ", names) is { Length: > 0 } text)
                Notify($"skipped the {kind} {text}{remark}");
        }
    }

    private static string StateOf(AccessPolicy policy) => $"access control is {(policy.IsEnabled ? "on" : "off")}";

    private static List<string> UsersOf(IEnumerable<Grant> grants) =>
        [.. grants.Select(grant => grant.User).Distinct()];

    private static List<string> AdminsOf(AccessPolicy policy) =>
        UsersOf(policy.Grants.Where(grant => grant.Privilege == Grant.Types.Privilege.Admin));

    private async Task<string?> CheckClusterAsync(SavedPolicies saved, CancellationToken cancellation)
    {
        if (saved.Uncertainty is not null || !saved.HasGrants)
            return saved.Uncertainty;
        if (saved.Access.IsEnabled && _cluster.Connection.Environment.Options.Tls is null)
            return "the backup is of a cluster with access control, but this one has no TLS: set tikv.tls";
        try
        {
            await ChangeAsync(new() { Restore = saved.Access, CheckOnly = true }, cancellation);
            return null;
        }
        catch (ServerErrorException e)
        {
            return $"cannot restore the backup's grants: {e.Message}";
        }
    }

    private async Task<string?> CheckKeyspaceAsync(SavedPolicies saved, CancellationToken cancellation)
    {
        var existing = await _cluster.Admin.Access.GetAsync(cancellation);
        // The cluster's own grants have replaced those in its backup.
        if (existing.IsEnabled && _manifest.Summary.ClusterId == _cluster.Admin.ClusterId)
            return null;
        if (saved.Uncertainty is not null || !saved.Access.IsEnabled)
            return saved.Uncertainty;
        if (!existing.IsEnabled)
            return "the backup is of a cluster with access control, but here every client could use its keys: "
                + "first run tkv ctl access enable";
        var others = existing.Grants.Where(g => g.Keyspace == _keyspace).Except(AccessInfo.Of(saved.Access).Grants);
        var names = string.Join(", ", others.Select(grant => grant.Describe()));
        return names.Length > 0 ? $"the cluster has grants that the backup lacks: {names}" : null;
    }

    private async Task RestoreGrantsAsync(AccessPolicy saved, ulong importId, CancellationToken cancellation)
    {
        var response = await ChangeAsync(new() { Restore = saved, CommitsImport = importId }, cancellation);
        Notify($"restored the grants of {string.Join(", ", UsersOf(saved.Grants))}; {StateOf(response.Policy)}");
        foreach (var user in AdminsOf(response.Policy).Except(AdminsOf(saved)))
            Notify($"user {user} got the grant admin, so that you are not locked out");
        foreach (var node in response.UnconfirmedNodes)
            Notify($"node {node} has not confirmed the grants; it gets them when it reaches PD");
    }

    /// <summary>Makes a change whose refusal must not prevent the restore of the keys.</summary>
    private async Task RestoreOrWarnAsync(string what, Func<Task> change)
    {
        try
        {
            await change();
            Notify($"restored {what}");
        }
        catch (ServerErrorException e)
        {
            Notify($"warning: cannot restore {what}: {e.Message}");
        }
    }

    private async Task AddPausedAsync(BackupScheduleSpec spec, CancellationToken cancellation)
    {
        var added = await _cluster.AskPdAsync<BackupScheduleResponse>(
            "adding a backup schedule",
            () => new AddBackupScheduleRequest { Spec = spec, IsPaused = true },
            cancellation
        );
        // Release 1.0.0-rc.1 ignores IsPaused.
        if (!added.Schedule.Record.IsPaused)
            await _cluster.Admin.BackupSchedules.PauseAsync(spec.Name, cancellation);
    }

    private Task<ChangeAccessResponse> ChangeAsync(ChangeAccessRequest request, CancellationToken cancellation) =>
        _cluster.AskPdAsync<ChangeAccessResponse>("change of access", request.Clone, cancellation);

    private void Notify(string message) => _options.OnNotice?.Invoke(message);
}
