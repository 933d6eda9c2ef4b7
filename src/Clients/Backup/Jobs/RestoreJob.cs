using System.Security.Cryptography;
using System.Text;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Imports;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Client.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Jobs;

/// <summary>
/// Maps a backup's keys to their target in a cluster, and restores them there or compares them with what is there.
/// </summary>
internal sealed class RestoreJob
{
    private readonly BulkClient _cluster;
    private readonly IBackupDataFiles _files;
    private readonly RestoreOptions _options;
    private readonly Manifest _manifest;
    private readonly ManifestContent _content;
    private readonly List<ManifestSection> _sections;

    private readonly Dictionary<string, uint> _keyspaces = [];

    private RestoreJob(BulkClient cluster, IBackupDataFiles files, RestoreOptions options, Manifest manifest)
    {
        var content = manifest.Content!;
        _cluster = cluster;
        _files = files;
        _options = options;
        _manifest = manifest;
        _content = content;
        if ((APIVersion)manifest.Summary.ApiMode != cluster.ApiVersion)
        {
            var saved = $"{manifest.Summary.ApiMode}".ToLowerInvariant();
            var own = $"{cluster.ApiVersion}".ToLowerInvariant();
            throw new BackupException(
                $"backup {files} has API mode {saved}, but this cluster has API mode {own}: "
                    + $"use a cluster that was created with tikv.pd.api-version = {saved} (--api {saved})"
            );
        }

        // The ranges outside keyspaces are nearly always empty, and then need not be empty in the target.
        _sections =
        [
            .. content.Sections.Where(s =>
                s.Range.IsOf(options.Kinds)
                && (
                    options.Keyspace is { } only
                        ? cluster.ApiVersion == APIVersion.V2 && s.Range.IsIn(only)
                        : s.Range.Keyspace is not null || content.Keyspaces.Count == 0 || s.Sum().Keys > 0
                )
            ),
        ];
        var names =
            content.Keyspaces.Count == 0
                ? "no keyspaces"
                : $"the keyspaces {string.Join(", ", content.Keyspaces.Select(k => k.Name))}";
        if (_sections.Count == 0 && (options.Keyspace is not null || options.Kinds != KeyKinds.All))
            throw new InvalidRequestException(
                $"backup {files} has no such keys: it is of {manifest.Summary.Scope}, and has {names}"
            );
        if (options.IntoKeyspace == KeyspaceKeys.NoKeyspace)
            throw new InvalidRequestException(
                "a restore cannot move keys out of a keyspace: copy them with tkv txn export and tkv txn import"
            );
        if (
            options is { Keyspace: BackupPlan.DefaultKeyspace, Kinds: not KeyKinds.Raw }
            && content.Sections.Any(s => s.Range.IsIn(KeyspaceKeys.NoKeyspace) && s.Sum().Keys > 0)
        )
        {
            if (_sections.TrueForAll(s => s.Sum().Keys == 0))
                throw new InvalidRequestException($"in backup {files}, {KeysWithoutKeyspace.Hint}");
            options.OnNotice?.Invoke(KeysWithoutKeyspace.LeftOut);
        }

        if (
            options is { IntoKeyspace: not null, Keyspace: not KeyspaceKeys.NoKeyspace }
            && _sections.Select(s => s.Range.Keyspace).Distinct().ToList() is not [not null]
        )
            throw new InvalidRequestException(
                "choose one keyspace with RestoreOptions.Keyspace (tkv: --keyspace), "
                    + $"or {KeyspaceKeys.NoKeyspace}: backup {files} has {names}"
            );
    }

    public static async Task<RestoreJob> OpenAsync(
        BulkClient cluster,
        IBackupDataFiles files,
        Manifest manifest,
        RestoreOptions options,
        CancellationToken cancellation
    )
    {
        var job = new RestoreJob(cluster, files, options, manifest);
        foreach (
            var keyspace in cluster.ApiVersion != APIVersion.V2
                ? []
                : await cluster.Admin.Keyspaces.ListAsync(cancellation)
        )
            job._keyspaces.Add(keyspace.Name, keyspace.Id);
        return job;
    }

    public async Task<RestoreResult> RestoreAsync(CancellationToken cancellation)
    {
        foreach (var id in _manifest.Summary.OmittedImports)
        {
            var omission = $"backup {_files.Name} lacks the keys of import {id}, which was unfinished";
            if (_options.Name is null)
                throw new InvalidRequestException($"{omission}: give the name of this backup, or of an earlier one");
            _options.OnNotice?.Invoke(omission);
        }

        if (!_options.Force)
            await CheckTablesAsync(cancellation);
        if (_manifest.ReplayedOn is { } full && _options.Kinds == KeyKinds.All)
        {
            var rawKeys = new UnloggedRawKeys(_cluster, _options, full, _manifest.ToInfo(_files.Name).Time);
            await rawKeys.NarrowAsync(_sections, FindPlaceOf, cancellation);
        }

        var job = new ImportJob(_cluster, _options);
        var parts = _sections
            .SelectMany(s => s.Parts.Where(p => p.File is not null).Select(p => (Range: s.RangeOf(p), File: p.File!)))
            .ToList();
        var names = _sections
            .Select(s => $"{s.Range} {_options.IntoKeyspace}")
            .Concat(parts.Select(part => part.File.Name));
        var source = Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(string.Join('\n', names))));
        var existing = _sections.Select(s => FindPlaceOf(s.Range)).OfType<RowRange>().ToList();
        var resumed = await job.CheckTargetAsync(source, existing, cancellation);
        var policies = new PolicyRestore(_cluster, _options, _manifest, _sections.FirstOrDefault()?.Range.Keyspace);
        await policies.CheckAsync(cancellation);
        using var workers = new BackupWorkerPool(_cluster, _options.Route, _options.OnNotice);
        await workers.ProbeForReadingAsync(_files, parts.Select(part => part.File), cancellation);
        await workers.VerifyAsync(
            _files,
            [.. parts.Skip((int)(resumed?.DoneChunks ?? 0)).Select(p => p.File)],
            _options.Progress,
            cancellation
        );
        var pauses = new Dictionary<ManifestSection, QueuePauses>();
        foreach (var section in _sections)
            pauses[section] = await QueuePauses.FindAsync(_files, section, cancellation);

        // Nothing has changed in the cluster up to here.
        await _cluster.AskPdAsync<RaiseTimestampsResponse>(
            "raising the timestamps",
            () => new RaiseTimestampsRequest { Timestamp = _manifest.Summary.EndTimestamp },
            cancellation
        );
        await CreateKeyspacesAsync(cancellation);
        if (_options.WithSettings)
            await RestoreSettingsAsync(cancellation);
        var plan = new ImportPlan(
            $"restore of backup {_files.Name}",
            source,
            [.. _sections.Select(s => PlaceOf(s.Range))],
            [
                .. parts.Select(part => new SizeSample(
                    PlaceOf(part.Range).Start,
                    part.File.Rows.Keys,
                    part.File.Rows.Bytes
                )),
            ],
            _sections
                .SelectMany(s => s.Parts, (s, part) => pauses[s].ChunkOf(PlaceOf(s.RangeOf(part)), _files, part.File))
                .OfType<ImportChunkSource>()
        )
        {
            // The grants come last, because PD commits the import with them.
            CompleteAsync = async (importId, token) =>
            {
                await RestoreEtcdKeysAsync(token);
                await policies.RunAsync(importId, token);
            },
        };
        await job.RunAsync(plan, workers, cancellation);
        await policies.ListSkippedAsync(cancellation);
        foreach (var notice in _sections.Select(s => pauses[s].NoticeFor(PlaceOf(s.Range))).OfType<string>())
            _options.OnNotice?.Invoke(notice);
        return new RestoreResult(
            _manifest.ToInfo(_files.Name),
            _sections.Select(s => PlaceOf(s.Range).ToSection(s.Sum())).ToList()
        );
    }

    public async Task<IReadOnlyList<SectionComparison>> CompareAsync(CancellationToken cancellation)
    {
        // The raw keys that come with a log are of an earlier time.
        var sections = _sections.FindAll(s => _manifest.ReplayedOn is null || s.Range.Kind != KeyKind.Raw);
        var meter = new TransferMeter(
            _options.Progress,
            "compare",
            sections.Sum(s => s.Sum().Bytes),
            _options.BytesPerSecond ?? 0
        );
        var comparisons = new List<SectionComparison>();
        foreach (var section in sections)
        {
            var inBackup = default(RowsChecksum);
            var inCluster = default(RowsChecksum);
            await Concurrently.ForEachAsync(
                section.Parts.ToAsyncEnumerable(),
                BackupFiles.Parallelism,
                async (part, token) =>
                {
                    var place = PlaceOf(section.RangeOf(part));
                    var rows = part.File is null ? default : await _files.ReadRowsAsync(part.File, token);
                    var (expected, found) = await PagedRowReader.CompareAsync(
                        _cluster,
                        place,
                        rows,
                        importId: 0,
                        token
                    );
                    lock (comparisons)
                    {
                        inBackup += expected;
                        inCluster += found;
                    }
                    await meter.AddAndThrottleAsync(expected.Keys, expected.Bytes, token);
                },
                cancellation
            );
            var pauses = await QueuePauses.FindAsync(_files, section, cancellation);
            inCluster = await pauses.SubtractAsync(inCluster, _cluster, PlaceOf(section.Range), cancellation);
            comparisons.Add(
                new SectionComparison(section.Range.ToSection(inBackup), PlaceOf(section.Range).ToSection(inCluster))
            );
        }

        return comparisons;
    }

    /// <summary>The target must be empty, so only the backup can have tables in the range.</summary>
    private async Task CheckTablesAsync(CancellationToken cancellation)
    {
        foreach (var section in _sections.Where(s => s.Range.Kind == KeyKind.Transactional))
        {
            var saved = section.Range;
            await TableRangeCheck.RunAsync(
                new(saved.UserKeyOf(saved.Start), saved.UserKeyOf(saved.End)),
                $"backup {_files.Name}",
                "Restore a backup of a wider range",
                [new SectionReader(_files, section).ReadFirstAsync],
                cancellation
            );
        }
    }

    private IEnumerable<SavedKeyspace> SelectedKeyspaces() =>
        _content.Keyspaces.IntersectBy(_sections.Select(s => s.Range.Keyspace), k => k.Name);

    /// <summary>
    /// Returns the range in the cluster for a range of the backup; null if the cluster lacks the keyspace.
    /// </summary>
    private RowRange? FindPlaceOf(RowRange saved)
    {
        var name = _options.IntoKeyspace ?? saved.Keyspace;
        if (name is null)
            return saved;
        if (_keyspaces.TryGetValue(name, out var id))
            return RowRange.Of(
                _cluster.KeysOf(saved.Kind, id),
                name,
                saved.UserKeyOf(saved.Start),
                saved.UserKeyOf(saved.End)
            );
        return null;
    }

    private RowRange PlaceOf(RowRange saved) =>
        FindPlaceOf(saved)
        ?? throw new BackupException($"the cluster has no keyspace named {_options.IntoKeyspace ?? saved.Keyspace}");

    /// <summary>Creates the missing keyspaces in id order, so that they get the same ids in a new cluster.</summary>
    private async Task CreateKeyspacesAsync(CancellationToken cancellation)
    {
        // A copy under another name is made to be read, so it is enabled.
        var selected = _options.IntoKeyspace is { } into
            ? [new SavedKeyspace(0, into, KeyspaceState.Enabled)]
            : SelectedKeyspaces();
        // If ids were skipped, PD would choose others, which may be those of keys whose keyspace has lost its name.
        var namesIds =
            _options is { Keyspace: null, IntoKeyspace: null }
            && _content.Keyspaces is [_, .., var last]
            && last.Id >= _content.Keyspaces.Count;
        foreach (var saved in selected.Where(k => !_keyspaces.ContainsKey(k.Name)))
        {
            var created = await _cluster.Admin.Keyspaces.CreateWithIdAsync(
                saved.Name,
                namesIds ? saved.Id : null,
                cancellation
            );
            _keyspaces.Add(created.Name, created.Id);
            _options.OnNotice?.Invoke($"created keyspace {created.Name} with id {created.Id}");
            // A keyspace goes through its states one by one.
            for (var state = KeyspaceState.Disabled; state <= saved.State; state++)
                await _cluster.Admin.Keyspaces.SetStateAsync(created.Id, state, cancellation);
        }
    }

    private async Task RestoreEtcdKeysAsync(CancellationToken cancellation)
    {
        if (
            _content.EtcdKeys is not { } saved
            || _options is not { Keyspace: null, IntoKeyspace: null, Kinds: KeyKinds.All }
        )
            return;
        if (_manifest.ReplayedOn is { } full)
            _options.OnNotice?.Invoke($"the log has no keys of etcd's API, so they are those of backup {full.Name}");
        await new EtcdKeys(_cluster).RestoreAsync(saved, _options.OnNotice, cancellation);
    }

    private async Task RestoreSettingsAsync(CancellationToken cancellation)
    {
        // PD lists its settings so that each comes after those that it depends on.
        foreach (var setting in await _cluster.Admin.Scheduling.GetSettingsAsync(cancellationToken: cancellation))
        {
            if (_content.Settings.TryGetValue(setting.Name, out var value))
                await _cluster.Admin.Scheduling.ChangeSettingAsync(
                    setting.Name,
                    value,
                    cancellationToken: cancellation
                );
        }

        var changes = _content.RuleGroups.Select(group => new PlacementRuleChanged { Group = group }).ToList();
        if (_content.LacksDefaultRule)
            changes.Add(new PlacementRuleChanged { Rule = PlacementRule.NewDefault(), Removed = true });
        foreach (var saved in _content.PlacementRules)
        {
            if (FindPlaceOf(saved) is { } rule)
                changes.Add(new PlacementRuleChanged { Rule = rule });
            else
                _options.OnNotice?.Invoke(
                    $"placement rule {saved.Id} is left out, because it is not within one restored keyspace"
                );
        }

        await _cluster.Admin.Rules.ChangeAsync(changes, cancellation);
    }

    /// <summary>
    /// Returns a rule for the same keys in the cluster; null if they aren't restored, or are no longer one range.
    /// </summary>
    private PlacementRule? FindPlaceOf(PlacementRule rule)
    {
        if (_cluster.ApiVersion != APIVersion.V2 || (rule.StartKey.IsEmpty && rule.EndKey.IsEmpty))
            return rule;
        var start = RegionKeys.ToTxnKey(rule.StartKey);
        var end = RegionKeys.ToTxnKey(rule.EndKey);
        var home = SelectedKeyspaces()
            .SelectMany(k =>
                new[] { KeyKind.Raw, KeyKind.Transactional }.Select(kind =>
                    RowRange.Of(_cluster.KeysOf(kind, k.Id), k.Name)
                )
            )
            .FirstOrDefault(range =>
                start.Span.StartsWith(range.Prefix.Span) && RegionKeys.CompareEnds(end.Span, range.End.Span) <= 0
            );
        if (home is null)
            return null;
        var place = PlaceOf(home with { Start = start, End = end });
        return new PlacementRule(rule)
        {
            // The original keyspace may be in this cluster, too, and keeps its rule.
            Id = place.Keyspace == home.Keyspace ? rule.Id : $"{rule.Id}-{place.Keyspace}",
            StartKey = RegionKeys.FromTxnKey(place.Start),
            EndKey = RegionKeys.FromTxnKey(place.End),
        };
    }
}
