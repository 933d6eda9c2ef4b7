using System.Text.Json.Serialization;
using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Format;

// The names of the properties below are part of the format: see docs/internals/backup.md.

/// <summary>The part of a manifest that is never encrypted. It has no keys.</summary>
/// <param name="Timestamp">The timestamp at which transactional keys are read.</param>
/// <param name="EndTimestamp">A timestamp from after the last read; 0 while the backup is unfinished.</param>
internal sealed record ManifestSummary(
    ulong ClusterId,
    TikvApiVersion ApiMode,
    string Scope,
    ulong Timestamp,
    ulong EndTimestamp = 0,
    long Keys = 0,
    long Bytes = 0,
    long StoredBytes = 0
)
{
    /// <summary>
    /// Set in a segment with which a log backup task has started again: its checkpoint before the gap, or 0 if it had
    /// none.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public ulong? GapFrom { get; init; }

    /// <summary>
    /// The commit timestamps of the imports whose transactional rows are omitted, because they were not committed yet.
    /// </summary>
    public IReadOnlyList<ulong> PendingImports { get; init; } = [];

    /// <summary>The ids of all imports whose ranges a full backup has omitted, also those of raw keys.</summary>
    public IReadOnlyList<ulong> OmittedImports { get; init; } = [];

    /// <summary>A mark from after the last read.</summary>
    public TimelineMark Mark { get; init; }

    /// <summary>How far <see cref="Timestamp"/> was ahead of the wall-clock time.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public long LeadMillis { get; init; }

    /// <summary>The cluster's timeline when the manifest was written. Null for a backup that has just begun.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public Timeline? Timeline { get; init; }
}

/// <summary>The part of a manifest that is encrypted if the backup is.</summary>
internal sealed record ManifestContent(
    IReadOnlyList<SavedKeyspace> Keyspaces,
    IReadOnlyDictionary<string, string> Settings,
    IReadOnlyList<PlacementRule> PlacementRules,
    IReadOnlyList<ManifestSection> Sections
)
{
    public IReadOnlyList<RuleGroup> RuleGroups { get; init; } = [];

    /// <summary>Whether the cluster's default placement rule was removed.</summary>
    public bool LacksDefaultRule { get; init; }

    /// <summary>Null if release 1.0.0-rc.1 has written the manifest.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public SavedPolicies? Policies { get; init; }

    /// <summary>Null unless the backup is of the whole cluster, and that has such keys.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public IReadOnlyList<SavedEtcdKey>? EtcdKeys { get; init; }

    /// <summary>The data files of a log's segment, whose sections have no parts. Null in a full backup.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public IReadOnlyList<DataFile>? LogFiles { get; init; }

    public IEnumerable<DataFile> AllFiles() =>
        Sections.SelectMany(section => section.Parts).Select(part => part.File).OfType<DataFile>();
}

/// <param name="Schedules">Empty unless the backup is of the whole cluster.</param>
internal sealed record SavedPolicies(AccessPolicy Access, IReadOnlyList<BackupScheduleSpec> Schedules)
{
    /// <summary>PD's time of the last change of the cluster's grants or limits, in Unix milliseconds.</summary>
    public long ChangedAt { get; init; }

    /// <summary>Why the grants may not be those of the moment that a log restores; null if they are.</summary>
    [JsonIgnore]
    public string? Uncertainty { get; init; }

    [JsonIgnore]
    public bool HasGrants => Access.IsEnabled || Access.Grants.Count > 0;

    /// <summary>Omits the grants and limits of other keyspaces.</summary>
    /// <param name="name">The name that the keyspace has in the result.</param>
    public SavedPolicies OfKeyspace(string keyspace, string name)
    {
        var access = new AccessPolicy
        {
            IsEnabled = Access.IsEnabled,
            Grants =
            {
                Access.Grants.Where(g => g.Keyspace.Length == 0),
                Access.Grants.Where(g => g.Keyspace == keyspace).Select(g => new Grant(g) { Keyspace = name }),
            },
            Limits =
            {
                Access.Limits.Where(l => l.Keyspace == keyspace).Select(l => new KeyspaceLimit(l) { Keyspace = name }),
            },
        };
        return this with { Access = access };
    }
}

internal sealed record SavedKeyspace(uint Id, string Name, KeyspaceState State);

internal sealed record SavedEtcdKey(ByteString Key, ByteString Value);

/// <param name="Parts">In key order. In a complete backup they cover the range.</param>
internal sealed record ManifestSection(RowRange Range, IReadOnlyList<SavedRange> Parts)
{
    public RowsChecksum Sum() =>
        Parts.Aggregate(default(RowsChecksum), (sum, part) => sum + (part.File?.Rows ?? default));

    public RowRange RangeOf(SavedRange part) => Range with { Start = part.Start, End = part.End };

    /// <summary>Returns the ranges that no part covers.</summary>
    public IEnumerable<RowRange> Gaps()
    {
        var rest = Range;
        foreach (var part in Parts)
        {
            if (rest is not null && KeyRanges.Compare(rest.Start, part.Start) < 0)
                yield return rest with
                {
                    End = part.Start,
                };
            rest = rest?.After(part.End);
        }

        if (rest is not null)
            yield return rest;
    }
}

/// <summary>A range of request keys that was read.</summary>
/// <param name="File">Null if the range has no rows.</param>
internal sealed record SavedRange(ByteString Start, ByteString End, DataFile? File);

/// <param name="Sha256">The hash of the file as it is stored.</param>
internal sealed record DataFile(string Name, long StoredBytes, ByteString Sha256, RowsChecksum Rows);

/// <param name="Content">Null if it is encrypted, and no key was given.</param>
internal sealed record Manifest(ManifestSummary Summary, ManifestContent? Content, bool IsEncrypted)
{
    /// <summary>The full backup on which a log was replayed to get this manifest; otherwise null.</summary>
    public BackupInfo? ReplayedOn { get; init; }

    public bool IsComplete => Summary.EndTimestamp != 0;

    public BackupInfo ToInfo(string name) =>
        new()
        {
            Name = name,
            State = IsComplete ? BackupState.Complete : BackupState.Unfinished,
            ClusterId = Summary.ClusterId,
            ApiVersion = Summary.ApiMode,
            Scope = Summary.Scope,
            Timestamp = Summary.Timestamp,
            PendingImports = Summary.PendingImports.ToList(),
            OmittedImports = Summary.OmittedImports.ToList(),
            Mark = Summary.Mark,
            Timeline = Summary.Timeline,
            Time = DateTimeOffset.FromUnixTimeMilliseconds(
                TimestampLayout.Physical((long)Summary.Timestamp) - Summary.LeadMillis
            ),
            Keys = Summary.Keys,
            Bytes = Summary.Bytes,
            StoredBytes = Summary.StoredBytes,
            IsEncrypted = IsEncrypted,
            Sections = Content?.Sections.Select(section => section.Range.ToSection(section.Sum())).ToList(),
            Settings = Content?.Settings.ToDictionary() ?? [],
            PlacementRules = Content?.PlacementRules.Select(rule => rule.Name).ToList() ?? [],
            EtcdKeys = Content?.EtcdKeys?.Count ?? 0,
            Access = Content?.Policies is { } policies ? AccessInfo.Of(policies.Access) : null,
            Schedules = Content?.Policies?.Schedules.Select(schedule => schedule.Name).ToList() ?? [],
        };
}
