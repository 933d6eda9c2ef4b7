using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using TiKvActors.Protocol;

namespace TiKvActors.Placement.Backups;

/// <summary>
/// Names the backups of one schedule, and decides which of them to delete. A name consists of the schedule's name, the
/// time, and a hash of the cluster and the keyspace. So a schedule recognizes its own backups in a location that others
/// use, too. It looks only at backups before its current one, so a PD that was superseded deletes nothing that its
/// successor has started.
/// </summary>
internal sealed class ScheduledBackupSeries(ulong clusterId, BackupScheduleSpec spec)
{
    private const string TimeFormat = "yyyyMMdd-HHmmss";

    private readonly string _tag = Convert.ToHexStringLower(
        SHA256.HashData(Encoding.UTF8.GetBytes($"{clusterId}/{spec.Keyspace}")),
        0,
        4
    );

    public string NameAt(long wall) =>
        $"{spec.Name}-{DateTimeOffset.FromUnixTimeMilliseconds(wall).ToString(TimeFormat, CultureInfo.InvariantCulture)}-{_tag}";

    public IEnumerable<string> Abandoned(IEnumerable<string> unfinished, string current) => Before(current, unfinished);

    /// <summary>Returns the backups that expire once <paramref name="current"/> is complete, oldest first.</summary>
    /// <param name="damaged">
    /// Backups that expire like the others, but don't count as kept. An interrupted deletion leaves one.
    /// </param>
    public IEnumerable<string> Expired(IReadOnlyList<string> complete, IReadOnlyList<string> damaged, string current)
    {
        var oldestKept = Before(current, complete).Append(current).SkipLast(spec.KeepCount - 1).LastOrDefault();
        return oldestKept is null || spec is { KeepCount: 0, KeepMillis: 0 }
            ? []
            : Before(oldestKept, [.. complete, .. damaged])
                .Where(name => TimeOf(current) - TimeOf(name) > spec.KeepMillis);
    }

    /// <summary>Returns the schedule's own backups before the current one, oldest first.</summary>
    public IEnumerable<string> Before(string current, IEnumerable<string> names) =>
        names.Where(name => TimeOf(name) < TimeOf(current)).Order(StringComparer.Ordinal);

    /// <returns>Null if the backup is not one of this schedule.</returns>
    private long? TimeOf(string name) =>
        DateTimeOffset.TryParseExact(
            name,
            $"'{spec.Name}-'{TimeFormat}'-{_tag}'",
            CultureInfo.InvariantCulture,
            DateTimeStyles.AssumeUniversal,
            out var time
        )
        && NameAt(time.ToUnixTimeMilliseconds()) == name
            ? time.ToUnixTimeMilliseconds()
            : null;
}
