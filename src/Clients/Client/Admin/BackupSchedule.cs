namespace TiKvActors.Client.Admin;

/// <summary>Defines when and where PD takes backups, and how long it keeps them.</summary>
public sealed class BackupSchedule
{
    /// <summary>
    /// The name: 1 to 40 letters, digits, hyphens and underscores. The names of the backups begin with it.
    /// </summary>
    public required string Name { get; init; }

    /// <summary>A cron expression in UTC, such as <c>30 2 * * *</c>, <c>@hourly</c> or <c>@daily</c>.</summary>
    public required string Cron { get; init; }

    /// <summary>
    /// The absolute path of a directory that all PD nodes share, <c>s3://BUCKET/PREFIX</c>, or
    /// <c>azure://CONTAINER/PREFIX?account=NAME</c>, without credentials.
    /// </summary>
    public required string Location { get; init; }

    /// <summary>The name of the keyspace to back up, or <c>.none</c>. Null: the whole cluster.</summary>
    public string? Keyspace { get; init; }

    /// <summary>
    /// The number of backups to keep, whatever their age. Without this and <see cref="KeepFor"/>, all are kept.
    /// </summary>
    public int? KeepCount { get; init; }

    /// <summary>
    /// The time for which backups are kept, whatever their number. The last good backup is always kept.
    /// </summary>
    public TimeSpan? KeepFor { get; init; }

    /// <summary>The rate at which a backup reads. Null: the default. 0: no limit.</summary>
    public long? BytesPerSecond { get; init; }

    /// <summary>The absolute path of a file on the PD nodes that contains the encryption key.</summary>
    public string? KeyFile { get; init; }

    /// <summary>The name of an environment variable of the PD nodes that contains the encryption key.</summary>
    public string? KeyVariable { get; init; }
}
