using System.Text.Json.Serialization;
using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Protocol;

namespace TiKvActors.Backup;

/// <summary>
/// What the manifest of a backup says about it. Only <see cref="BackupLocation.VerifyAsync"/> reads the other files.
/// </summary>
public enum BackupState
{
    /// <summary>The backup can be restored.</summary>
    Complete,

    /// <summary>The backup is running, or was interrupted.</summary>
    Unfinished,

    /// <summary>The manifest cannot be read: see <see cref="BackupInfo.Problem"/>. Nothing else is known.</summary>
    Damaged,

    /// <summary>The backup is complete, but its manifest is in an offline storage tier. Nothing else is known.</summary>
    Archived,
}

/// <summary>Describes a backup.</summary>
public sealed class BackupInfo
{
    /// <summary>Encoded, because Hyperion can't copy a protobuf message.</summary>
    private readonly byte[]? _timeline;

    /// <summary>The name, which is unique in its location.</summary>
    public required string Name { get; init; }

    /// <summary>Whether the backup can be restored.</summary>
    public required BackupState State { get; init; }

    /// <summary>Why the manifest cannot be read; otherwise null.</summary>
    public string? Problem { get; init; }

    /// <summary>The id of the cluster that was backed up.</summary>
    public ulong ClusterId { get; init; }

    /// <summary>The API mode of that cluster. Only a cluster of the same mode can restore the backup.</summary>
    public TikvApiVersion ApiVersion { get; init; }

    /// <summary>What was backed up, as a string for display.</summary>
    public string Scope { get; init; } = "";

    /// <summary>
    /// The timestamp at which transactional keys were read. Raw keys were read after it, one region at a time.
    /// </summary>
    public ulong Timestamp { get; init; }

    /// <summary>The wall-clock time of <see cref="Timestamp"/>.</summary>
    public DateTimeOffset Time { get; init; } = DateTimeOffset.UnixEpoch;

    /// <summary>The number of keys.</summary>
    public long Keys { get; init; }

    /// <summary>The size of the keys and values.</summary>
    public long Bytes { get; init; }

    /// <summary>The size of the data files.</summary>
    public long StoredBytes { get; init; }

    /// <summary>Whether a key is needed to restore the backup.</summary>
    public bool IsEncrypted { get; init; }

    /// <summary>The key ranges. Null if the backup is encrypted, and no key was given.</summary>
    public IReadOnlyList<BackupSection>? Sections { get; init; }

    /// <summary>The settings of PD that were changed at run time. Empty if <see cref="Sections"/> is null.</summary>
    public IReadOnlyDictionary<string, string> Settings { get; init; } = new Dictionary<string, string>();

    /// <summary>The ids of the placement rules. Empty if <see cref="Sections"/> is null.</summary>
    public IReadOnlyList<string> PlacementRules { get; init; } = [];

    /// <summary>The number of keys of etcd's API. 0 if <see cref="Sections"/> is null.</summary>
    public int EtcdKeys { get; init; }

    /// <summary>
    /// The grants and limits that applied to the keys, without the sizes of keyspaces. Null if <see cref="Sections"/>
    /// is, or if release 1.0.0-rc.1 has taken the backup.
    /// </summary>
    public AccessInfo? Access { get; init; }

    /// <summary>The names of the backup schedules. Empty if <see cref="Access"/> is null.</summary>
    public IReadOnlyList<string> Schedules { get; init; } = [];

    /// <summary>
    /// The ids of the restores and bulk loads that were unfinished. The backup has no keys in their ranges.
    /// </summary>
    public IReadOnlyList<ulong> OmittedImports { get; init; } = [];

    /// <inheritdoc cref="Format.ManifestSummary.PendingImports"/>
    [JsonIgnore]
    internal IReadOnlyList<ulong> PendingImports { get; init; } = [];

    [JsonIgnore]
    internal TimelineMark Mark { get; init; }

    [JsonIgnore]
    internal Timeline? Timeline
    {
        get => _timeline is null ? null : Timeline.Parser.ParseFrom(_timeline);
        init => _timeline = value?.ToByteArray();
    }

    internal BackupHistoryPosition Point => new(Name, ClusterId, Timestamp, Mark, Timeline);
}

/// <summary>The raw or the transactional keys of one range.</summary>
/// <param name="Keyspace">The keyspace's name; null for keys that belong to none.</param>
/// <param name="Kind">Either raw or transactional.</param>
/// <param name="Start">The first key. Empty: no limit.</param>
/// <param name="End">The exclusive end. Empty: no limit.</param>
/// <param name="Keys">The number of keys.</param>
/// <param name="Bytes">The size of the keys and values.</param>
/// <param name="Checksum">Covers keys, values and expiry times. It is the same in every keyspace and cluster.</param>
public sealed record BackupSection(
    string? Keyspace,
    KeyKinds Kind,
    TikvBytes Start,
    TikvBytes End,
    long Keys,
    long Bytes,
    ulong Checksum
);

/// <summary>The result of comparing the same keys in a backup and in a cluster.</summary>
/// <param name="Backup">The keys in the backup.</param>
/// <param name="Cluster">The keys in the cluster.</param>
public sealed record SectionComparison(BackupSection Backup, BackupSection Cluster)
{
    /// <summary>Whether both have the same keys, values and expiry times.</summary>
    public bool IsEqual => Backup == Cluster with { Keyspace = Backup.Keyspace };
}

/// <summary>The result of a restore.</summary>
/// <param name="Backup">The backup that was restored.</param>
/// <param name="Sections">What was taken from it, with the names of the keyspaces in the cluster.</param>
public sealed record RestoreResult(BackupInfo Backup, IReadOnlyList<BackupSection> Sections);

/// <summary>An unfinished restore or bulk load. Clients cannot access its key ranges.</summary>
/// <param name="Id">The id by which errors name the import.</param>
/// <param name="Description">What is imported.</param>
/// <param name="State">One of closing, writing, committed and aborted.</param>
/// <param name="Bytes">The size of the keys and values that are written and verified.</param>
/// <param name="TotalBytes">The size of all keys and values.</param>
/// <param name="ChangedAt">The time of the last progress.</param>
public sealed record ImportInfo(
    ulong Id,
    string Description,
    string State,
    long Bytes,
    long TotalBytes,
    DateTimeOffset ChangedAt
);
