using TiKvActors.Client;

namespace TiKvActors.Backup;

/// <summary>Selects raw keys, transactional keys, or both.</summary>
[Flags]
public enum KeyKinds
{
    /// <summary>The keys of <see cref="ITikvClient.Raw"/>.</summary>
    Raw = 1,

    /// <summary>The keys of <see cref="ITikvClient.Transactions"/>.</summary>
    Transactional = 2,

    /// <summary>Both kinds.</summary>
    All = Raw | Transactional,
}

/// <summary>The route of a backup's or restore's rows between the stores and the location.</summary>
public enum TransferRoute
{
    /// <summary>
    /// The nodes that have the location and the encryption key move the rows. If none has, the caller does.
    /// </summary>
    Auto,

    /// <summary>Like <see cref="Auto"/>, but the call fails at its start unless all running stores have them.</summary>
    Nodes,

    /// <summary>The rows pass through the calling process, and no node learns of the location.</summary>
    Client,
}

/// <summary>The progress of one step of a backup, restore or bulk load.</summary>
/// <param name="Step">What is being done, in a word or two.</param>
/// <param name="Keys">The keys that this call has processed in the step.</param>
/// <param name="Bytes">
/// The size of the keys and values that are done, including those from before an interruption.
/// </param>
/// <param name="TotalBytes">The size at the end of the step, which may be an estimate; 0 if unknown.</param>
public readonly record struct TransferProgress(string Step, long Keys, long Bytes, long TotalBytes);

/// <summary>The options that backups, restores and bulk loads share.</summary>
public abstract record TransferOptions
{
    /// <summary>
    /// Limits the size of the keys and values that are moved in a second; 0 for no limit. By default, a backup reads
    /// <see cref="BackupOptions.DefaultBytesPerSecondPerStore"/> for each store or, if that is more,
    /// <see cref="BackupOptions.DefaultBytesPerSecondPerCore"/> for each core of the nodes that write it. Nothing else
    /// is limited.
    /// </summary>
    /// <exception cref="ArgumentOutOfRangeException">The value is neither 0 nor at least 1024.</exception>
    public long? BytesPerSecond
    {
        get;
        init =>
            field = value is null or 0 or >= 1024
                ? value
                : throw new ArgumentOutOfRangeException(nameof(value), "below 1024");
    }

    /// <summary>Receives the progress, on threads of the pool, one call at a time.</summary>
    public IProgress<TransferProgress>? Progress { get; init; }

    /// <summary>Receives messages for the user, for example that an interrupted backup is resumed.</summary>
    public Action<string>? OnNotice { get; init; }
}

/// <summary>The options of <see cref="BackupApi.CreateAsync"/>. By default, it backs up the whole cluster.</summary>
public sealed record BackupOptions : TransferOptions
{
    /// <summary>The default of <see cref="TransferOptions.BytesPerSecond"/>, for each store of the cluster.</summary>
    public const long DefaultBytesPerSecondPerStore = 8 << 20;

    /// <summary>The same for each core of the nodes that write the backup, if that is more.</summary>
    public const long DefaultBytesPerSecondPerCore = 4 << 20;

    /// <summary>Chooses who writes the data files.</summary>
    public TransferRoute Route { get; init; }

    /// <summary>1 to 100 letters, digits, hyphens, underscores and dots. By default, the time in UTC.</summary>
    public string? Name { get; init; }

    /// <summary>
    /// The name of the only keyspace to back up. By default, all of them; or DEFAULT if there is a range.
    /// <c>.none</c> selects the transactional keys outside all keyspaces.
    /// </summary>
    public string? Keyspace { get; init; }

    /// <summary>The kinds of keys to back up.</summary>
    public KeyKinds Kinds { get; init; } = KeyKinds.All;

    /// <summary>The first key to back up. Empty: no limit.</summary>
    public TikvBytes Start { get; init; }

    /// <summary>The exclusive end of the keys to back up. Empty: no limit.</summary>
    public TikvBytes End { get; init; }

    /// <summary>
    /// Allows a range that has only a part of a table, or of tables that refer to each other. The restore of such a
    /// backup needs <see cref="RestoreOptions.Force"/>.
    /// </summary>
    public bool Force { get; init; }

    /// <summary>Encrypts the backup. It cannot be restored without this key.</summary>
    public BackupKey? Key { get; init; }
}

/// <summary>
/// Selects a part of a backup, and its target in a cluster. By default, all of it, in the keyspaces of the same names.
/// </summary>
public sealed record RestoreOptions : TransferOptions
{
    /// <summary>
    /// The name of the backup or, for a point in time, of a log. By default, the newest complete backup. Required if
    /// the location has several clusters, or diverged histories of one.
    /// </summary>
    public string? Name { get; init; }

    /// <summary>Chooses who reads the data files. A comparison always reads them in the calling process.</summary>
    public TransferRoute Route { get; init; }

    /// <summary>The name of the only keyspace to take from the backup, or <c>.none</c>.</summary>
    public string? Keyspace { get; init; }

    /// <summary>The name that the keyspace has in the cluster. Only one keyspace may be selected.</summary>
    public string? IntoKeyspace { get; init; }

    /// <summary>The kinds of keys to take from the backup.</summary>
    public KeyKinds Kinds { get; init; } = KeyKinds.All;

    /// <summary>The key with which the backup was encrypted.</summary>
    public BackupKey? Key { get; init; }

    /// <summary>
    /// Also restores PD's changed settings and the placement rules. They must suit the stores of the cluster.
    /// </summary>
    public bool WithSettings { get; init; }

    /// <summary>
    /// Leaves the cluster's grants and access control as they are. Without this, a restore is refused if its keys would
    /// be open to every client, or would have other grants than in the backup.
    /// </summary>
    public bool SkipGrants { get; init; }

    /// <summary>Allows a backup that has only a part of a table, or of tables that refer to each other.</summary>
    public bool Force { get; init; }

    /// <summary>
    /// Takes the transactional keys as they were at this timestamp, from a log and the newest full backup before it.
    /// Raw keys are those of that backup, and are skipped in a keyspace that has some.
    /// <see cref="ulong.MaxValue"/> is the end of the log. <see cref="Name"/> may then name the log or the full backup.
    /// </summary>
    public ulong? ToTimestamp { get; init; }

    /// <summary>
    /// A wall-clock time instead of <see cref="ToTimestamp"/>, by the clock of the cluster that has written the log.
    /// The restore is refused if the moment is not certain.
    /// </summary>
    public DateTimeOffset? ToTime { get; init; }

    /// <summary>
    /// Where a restore sorts the changes of a log backup. Needs twice their size. Null: the system's temp directory.
    /// </summary>
    public string? TemporaryFolder { get; init; }
}

/// <summary>The options of <see cref="ImportApi.LoadAsync"/>.</summary>
public sealed record BulkLoadOptions : TransferOptions
{
    /// <summary>Loads transactional keys instead of raw ones.</summary>
    public bool Transactional { get; init; }

    /// <summary>What <see cref="ImportInfo.Description"/> says about the load.</summary>
    public string Description { get; init; } = "bulk load";

    /// <summary>
    /// The directory in which the rows are sorted. It needs space for all of them. By default, the system's.
    /// </summary>
    public string? TemporaryFolder { get; init; }
}
