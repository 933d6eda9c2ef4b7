using System.Text.RegularExpressions;
using TiKvActors.Protocol;

namespace TiKvActors.Placement.Backups;

/// <summary>
/// Checks a new schedule or log backup task, or the backup that a job asks a node to use. An error never quotes the
/// location or the key's source, which may contain a secret.
/// </summary>
internal static partial class BackupValidation
{
    private const string NameRule = "must have 1 to 40 letters, digits, - and _, and begin with a letter or a digit";
    private const int MaxBytes = 4096;
    private const long MaxKeepMillis = 36_500 * TimeSpan.MillisecondsPerDay;

    public static string? Validate(BackupScheduleSpec? spec, long wall)
    {
        if (spec is null || !Name().IsMatch(spec.Name))
            return $"the name of a backup schedule {NameRule}";
        if (spec.CalculateSize() > MaxBytes)
            return $"a backup schedule may have at most {MaxBytes} bytes";
        if (spec.KeepCount < 0 || spec.KeepMillis < 0 || spec.BytesPerSecond < 0)
            return "the retention and the rate must not be negative";
        if (spec.KeepMillis > MaxKeepMillis)
            return "the retention must be less than 100 years";
        return ValidateLocation(spec.Location)
            ?? ValidateKey(spec.KeyFile, spec.KeyVariable)
            ?? CronSchedule.Validate(spec.Cron, wall);
    }

    public static string? Validate(LogBackupSpec? spec)
    {
        if (spec is null || !Name().IsMatch(spec.Name))
            return $"the name of a log backup task {NameRule}";
        if (spec.CalculateSize() > MaxBytes)
            return $"a log backup task may have at most {MaxBytes} bytes";
        if (spec is not { KeepMillis: >= 10_000 and <= MaxKeepMillis, MaxGcLagMillis: >= 0 and <= MaxKeepMillis })
            return "the retention must be from 10 seconds to 100 years, and the limit of the lag from 0 to 100 years";
        return ValidateLocation(spec.Location) ?? ValidateKey(spec.KeyFile, spec.KeyVariable);
    }

    public static string? Validate(BackupAddress backup)
    {
        if (backup.CalculateSize() > MaxBytes)
            return $"the address of a backup may have at most {MaxBytes} bytes";
        return ValidateLocation(backup.Location) ?? ValidateKey(backup.KeyFile, backup.KeyVariable);
    }

    /// <summary>Checks that each node to which PD may move can open a valid location.</summary>
    public static string? CheckVersion(string location, uint clusterVersion) =>
        IsAzure(location) && clusterVersion < ClusterVersions.Second
            ? $"a location in Azure needs cluster version {ClusterVersions.Second}: finish the upgrade of all nodes"
            : null;

    private static bool IsAzure(string location) => location.StartsWith("azure://", StringComparison.Ordinal);

    private static string? ValidateLocation(string location)
    {
        if (IsAzure(location))
            return AzureUrl().IsMatch(Uri.UnescapeDataString(location))
                ? null
                : "the location must be azure://CONTAINER/PREFIX, with no parameters but account=NAME and "
                    + "endpoint=URL, and without credentials: the PD nodes read those from their environment";
        if (!location.StartsWith("s3://", StringComparison.Ordinal))
            return IsAbsolutePath(location)
                ? null
                : "the location must be s3://BUCKET/PREFIX, azure://CONTAINER/PREFIX, or a directory's absolute path";
        return S3Url().IsMatch(Uri.UnescapeDataString(location))
            ? null
            : "the location must be s3://BUCKET/PREFIX, with no parameters but endpoint=URL and region=REGION, "
                + "and without credentials: the PD nodes read those from their environment";
    }

    private static string? ValidateKey(string keyFile, string keyVariable) =>
        (keyFile, keyVariable) switch
        {
            ("", "") => null,
            (var file, "") => IsAbsolutePath(file) ? null : "the file of the encryption key must be an absolute path",
            ("", var variable) => Variable().IsMatch(variable)
                ? null
                : "give the name of the encryption key's variable, not its value",
            _ => "the encryption key comes from a file or from a variable, not from both",
        };

    private static bool IsAbsolutePath(string path) =>
        Path.IsPathFullyQualified(path) && !path.Contains("://", StringComparison.Ordinal) && !path.Any(char.IsControl);

    [GeneratedRegex(@"^[A-Za-z0-9][A-Za-z0-9_-]{0,39}\z")]
    private static partial Regex Name();

    /// <summary>Matches names that are too short to be a key, which has 64 digits.</summary>
    [GeneratedRegex(@"^[A-Za-z_][A-Za-z0-9_]{0,62}\z")]
    private static partial Regex Variable();

    [GeneratedRegex(@"^s3://[\w.-]+(/[^?#@&\p{Cc}]*)?(\?((endpoint=https?://[^?#@&\s]+|region=[\w-]+)(&|\z))+)?\z")]
    private static partial Regex S3Url();

    [GeneratedRegex(
        @"^azure://[a-z0-9-]+(/[^?#@&\p{Cc}]*)?\?((endpoint=https?://[^?#@&\s]+|account=[a-z0-9]+)(&|\z))+\z"
    )]
    private static partial Regex AzureUrl();
}
