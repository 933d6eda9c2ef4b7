using Google.Protobuf;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Imports;
using TiKvActors.Client;
using TiKvActors.Client.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Backup.Jobs;

/// <summary>Decides what a new backup contains.</summary>
internal static class BackupPlan
{
    public const string DefaultKeyspace = "DEFAULT";

    private const string RangeScope = "a range of ";
    private const string RawKeysAreInDefault = "the raw keys of clients without a keyspace are in keyspace DEFAULT";

    /// <summary>Returns a manifest without any rows.</summary>
    /// <exception cref="InvalidRequestException">The options don't fit the cluster.</exception>
    public static async Task<(ManifestSummary Summary, ManifestContent Content)> CreateAsync(
        BulkClient cluster,
        BackupOptions options,
        CancellationToken cancellation
    )
    {
        RowRange.Check(options.Start, options.End);
        // The timestamp comes first, so that all keyspaces and kinds of keys that exist at that time are found.
        var timestamp = await cluster.TimestampAsync(cancellation);
        await cluster.Connection.LearnKeyKindAsync(cluster.Start("asking for the kind of keys", cancellation));
        var hasKeyspaces = cluster.ApiVersion == APIVersion.V2;
        var only = options.Keyspace ?? (hasKeyspaces && HasRange(options) ? DefaultKeyspace : null);
        // The policies come before the keyspaces, so that the backup has all keyspaces that they name.
        var policies = await ReadPoliciesAsync(cluster, cancellation);
        if (!IsOfCluster(ScopeOf(only, options)))
            policies = policies with { Schedules = [] };
        if (only is not null)
            policies = policies.OfKeyspace(only, only);
        var keyspaces = (hasKeyspaces ? await cluster.Admin.Keyspaces.ListAsync(cancellation) : [])
            .Where(k => only is null || k.Name == only)
            .Select(k => new SavedKeyspace(k.Id, k.Name, k.State))
            .ToList();
        var isOutside = hasKeyspaces && only == KeyspaceKeys.NoKeyspace;
        if (isOutside && options.Kinds == KeyKinds.Raw)
            throw new InvalidRequestException(RawKeysAreInDefault);
        if (only is not null && !isOutside && keyspaces.Count == 0)
            throw new InvalidRequestException($"the cluster has no keyspace named {only}");

        var ranges = !hasKeyspaces
            ? WithoutKeyspaces(cluster, options)
            : keyspaces
                .SelectMany(k => RangesOf(cluster, k, options))
                .Concat(only is null ? OutsideOfKeyspaces(cluster, keyspaces) : []);
        if (isOutside)
            ranges = new KeysWithoutKeyspace(cluster, options.Start, options.End).ToRanges();
        var settings = await cluster.Admin.Scheduling.GetSettingsAsync(cancellationToken: cancellation);
        var rules = await cluster.Admin.Rules.ListAsync(cancellation);
        var isWhole = only is null && !HasRange(options) && options.Kinds == KeyKinds.All;
        var etcdKeys = isWhole ? await new EtcdKeys(cluster).ReadAsync(cancellation) : [];
        return (
            new ManifestSummary(
                cluster.Admin.ClusterId,
                (TikvApiVersion)cluster.ApiVersion,
                ScopeOf(only, options),
                timestamp
            ),
            new ManifestContent(
                keyspaces,
                settings.Where(s => s.Value != s.InitialValue).ToDictionary(s => s.Name, s => s.Value),
                [.. rules.Select(rule => rule.Status.Rule).Where(rule => !rule.IsDefault)],
                [.. ranges.Where(range => range.IsOf(options.Kinds)).Select(range => new ManifestSection(range, []))]
            )
            {
                RuleGroups = await cluster.Admin.Rules.ListGroupsAsync(cancellation),
                LacksDefaultRule = rules.All(rule => rule.Status.Rule.Name != Protocol.PlacementRule.DefaultId),
                Policies = policies,
                EtcdKeys = etcdKeys.Count > 0 ? etcdKeys : null,
            }
        );
    }

    /// <summary>Tells a user who has probably chosen the wrong keys.</summary>
    /// <exception cref="InvalidRequestException">The backup would be empty because it names no keyspace.</exception>
    public static async Task CheckScopeAsync(
        BulkClient cluster,
        BackupOptions options,
        ulong timestamp,
        CancellationToken cancellation
    )
    {
        if (options is { Keyspace: KeyspaceKeys.NoKeyspace, Kinds: KeyKinds.All })
            options.OnNotice?.Invoke($"backing up only transactional keys: {RawKeysAreInDefault}");
        if (options.Kinds == KeyKinds.Raw || (options.Keyspace is null && !HasRange(options)))
            return;
        var outside = new KeysWithoutKeyspace(cluster, options.Start, options.End);
        if (!await outside.AreOverlookedAsync(options.Keyspace, options.Kinds, [timestamp], cancellation))
        {
            if (options.Keyspace is null && await outside.AreLeftOutAsync(null, [timestamp], cancellation))
                options.OnNotice?.Invoke(KeysWithoutKeyspace.LeftOut);
            return;
        }

        if (options.Keyspace is null)
            throw new InvalidRequestException($"the backup would be empty: {KeysWithoutKeyspace.Hint}");
        options.OnNotice?.Invoke(KeysWithoutKeyspace.Hint);
    }

    /// <summary>Refuses the ranges that a restore would refuse.</summary>
    /// <inheritdoc cref="TableRangeCheck.RunAsync" path="/exception"/>
    public static async Task CheckTablesAsync(
        BulkClient cluster,
        ManifestContent content,
        ulong timestamp,
        CancellationToken cancellation
    )
    {
        var omitted = ImportRecords.RangesOf(await new ImportRecords(cluster).ListAsync(cancellation)).ToList();
        foreach (var range in content.Sections.Select(s => s.Range).Where(r => r.Kind == KeyKind.Transactional))
        {
            await TableRangeCheck.RunAsync(
                new(range.UserKeyOf(range.Start), range.UserKeyOf(range.End)),
                "the range",
                "Widen the range",
                [new SnapshotReader(cluster, [.. range.Outside(omitted)], timestamp).ReadFirstAsync],
                cancellation
            );
        }
    }

    /// <summary>
    /// Returns whether a backup of one scope has all transactional keys of another scope, which is no range.
    /// </summary>
    public static bool Covers(string scope, string other)
    {
        return Owner(scope) == "the cluster" || Owner(scope) == Owner(other);

        static string Owner(string scope) => scope.Replace("transactional keys of ", "", StringComparison.Ordinal);
    }

    /// <summary>
    /// Returns whether two backups are known to be of the same keys. The range of an encrypted backup is unknown.
    /// </summary>
    public static bool HaveSameScope(BackupInfo a, BackupInfo b)
    {
        if (a.Scope != b.Scope)
            return false;
        if (!a.Scope.Contains(RangeScope, StringComparison.Ordinal))
            return true;
        return a.Sections is [var first, ..]
            && b.Sections is [var second, ..]
            && first.Start == second.Start
            && first.End == second.End;
    }

    /// <summary>Returns whether a scope has both raw and transactional keys.</summary>
    public static bool HasBothKinds(string scope) => !scope.Contains("keys of ", StringComparison.Ordinal);

    public static bool HasRange(BackupOptions options) => !options.Start.IsEmpty || !options.End.IsEmpty;

    /// <summary>Returns whether a scope is the whole cluster, with one kind of keys or both.</summary>
    public static bool IsOfCluster(string scope) =>
        scope is "the cluster" or "raw keys of the cluster" or "transactional keys of the cluster";

    public static async Task<SavedPolicies> ReadPoliciesAsync(BulkClient cluster, CancellationToken cancellation)
    {
        var access = await cluster.AskPdAsync<GetAccessResponse>(
            "listing the grants",
            () => new GetAccessRequest(),
            cancellation
        );
        var schedules = await cluster.AskPdAsync<ListBackupSchedulesResponse>(
            "listing the backup schedules",
            () => new ListBackupSchedulesRequest(),
            cancellation
        );
        return new SavedPolicies(
            new AccessPolicy
            {
                IsEnabled = access.Policy.IsEnabled,
                Grants = { access.Policy.Grants },
                Limits = { access.Policy.Limits },
            },
            [.. schedules.Schedules.Select(status => status.Record.Spec)]
        )
        {
            ChangedAt = (long)access.Policy.Version,
        };
    }

    private static IEnumerable<RowRange> RangesOf(BulkClient cluster, SavedKeyspace keyspace, BackupOptions options) =>
        new[] { KeyKind.Raw, KeyKind.Transactional }.Select(kind =>
            RowRange.Of(cluster.KeysOf(kind, keyspace.Id), keyspace.Name, options.Start, options.End)
        );

    private static RowRange[] WithoutKeyspaces(BulkClient cluster, BackupOptions options)
    {
        var kind = cluster.ApiVersion == APIVersion.V1Ttl ? KeyKind.Raw : cluster.Connection.KeyKind;
        var range = RowRange.Of(cluster.KeysOf(kind), keyspace: null, options.Start, options.End);
        return kind switch
        {
            KeyKind.Unknown => [],
            _ when !range.IsOf(options.Kinds) => throw new InvalidRequestException($"the cluster has only {range}"),
            _ => range.InAllFamilies(),
        };
    }

    /// <summary>
    /// Returns the keys of transactional clients of API V1, and those with the id of a keyspace that PD doesn't know.
    /// </summary>
    private static IEnumerable<RowRange> OutsideOfKeyspaces(BulkClient cluster, List<SavedKeyspace> keyspaces)
    {
        var raw = KeyspaceKeys.Raw;
        var transactional = KeyspaceKeys.Transactional;
        RowRange[] ranges =
        [
            Outside(KeyKind.Transactional, ByteString.Empty, raw.Start),
            .. AfterEach(KeyKind.Raw, raw.End),
            Outside(KeyKind.Transactional, raw.End, transactional.Start),
            .. AfterEach(KeyKind.Transactional, transactional.End),
            Outside(KeyKind.Transactional, transactional.End, ByteString.Empty),
        ];
        return ranges.Where(range => range.Start != range.End);

        IEnumerable<RowRange> AfterEach(KeyKind kind, ByteString end)
        {
            var known = keyspaces.ConvertAll(keyspace => cluster.KeysOf(kind, keyspace.Id));
            var nextStarts = known.Skip(1).Select(keys => keys.ToRequestStart([])).Append(end);
            return known.Zip(nextStarts, (keys, next) => Outside(kind, keys.ToRequestEnd([]), next));
        }

        static RowRange Outside(KeyKind kind, ByteString start, ByteString end) =>
            new(kind, Keyspace: null, ByteString.Empty, start, end);
    }

    private static string ScopeOf(string? keyspace, BackupOptions options) =>
        options.Kinds switch
        {
            KeyKinds.Raw => "raw keys of ",
            KeyKinds.Transactional => "transactional keys of ",
            _ => "",
        }
        + (HasRange(options) ? RangeScope : "")
        + (keyspace is null ? "the cluster" : $"keyspace {keyspace}");
}
