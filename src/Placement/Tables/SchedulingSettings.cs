using System.Globalization;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Placement.Tables;

/// <summary>One setting that can be changed at run time.</summary>
/// <param name="Change">Returns the configuration with another value.</param>
internal sealed record SchedulingSetting<T>(
    string Name,
    string Description,
    Func<T, string> Read,
    Func<T, string, T> Change
);

/// <summary>
/// The settings that can be changed at run time. Names and values are those of the configuration file.
/// </summary>
internal static class SchedulingSettings
{
    public const string MaxReplicas = "max-replicas";
    private const string LabelPrefix = "label.";

    internal static IReadOnlyList<SchedulingSetting<SchedulingConfig>> OfPd { get; } =
    [
        new(
            "leader-schedule-limit",
            "operators that transfer leaders at the same time",
            c => Text(c.LeaderScheduleLimit),
            (c, v) => c with { LeaderScheduleLimit = Count(v) }
        ),
        new(
            "region-schedule-limit",
            "operators that balance regions at the same time",
            c => Text(c.RegionScheduleLimit),
            (c, v) => c with { RegionScheduleLimit = Count(v) }
        ),
        new(
            "replica-schedule-limit",
            "operators that replace peers at the same time",
            c => Text(c.ReplicaScheduleLimit),
            (c, v) => c with { ReplicaScheduleLimit = Count(v) }
        ),
        new(
            "hot-region-schedule-limit",
            "operators that move busy regions at the same time",
            c => Text(c.HotRegionScheduleLimit),
            (c, v) => c with { HotRegionScheduleLimit = Count(v) }
        ),
        new(
            "merge-schedule-limit",
            "merges of small regions at the same time; 0: PD begins none",
            c => Text(c.MergeScheduleLimit),
            (c, v) => c with { MergeScheduleLimit = Count(v) }
        ),
        new(
            "max-merge-region-size",
            "the largest size of a region that PD merges into a neighbour",
            c => Sizes.ExactText(c.MaxMergeRegionSize),
            (c, v) => c with { MaxMergeRegionSize = Size(v) }
        ),
        new(
            "max-merge-region-keys",
            "the largest number of keys of such a region",
            c => Text(c.MaxMergeRegionKeys),
            (c, v) => c with { MaxMergeRegionKeys = Count(v) }
        ),
        new(
            "split-merge-interval",
            "how long regions don't merge after they were split, and after PD has started",
            c => Text(c.SplitMergeInterval),
            (c, v) => c with { SplitMergeInterval = Time(v) }
        ),
        new(
            "store-limit",
            "new peers that a store gets per minute",
            c => Text(c.StoreLimit),
            (c, v) => c with { StoreLimit = Positive(v) }
        ),
        new(
            "max-store-down-time",
            "time without heartbeats after which a store's peers are replaced",
            c => Text(c.MaxStoreDownTime),
            (c, v) => c with { MaxStoreDownTime = Time(v) }
        ),
        new(
            "location-labels",
            "labels of stores that tell where they are, the largest unit first",
            c => string.Join(',', c.LocationLabels),
            (c, v) => c with { LocationLabels = List(v) }
        ),
        new(
            "isolation-level",
            "the location label in which the replicas of a region must differ",
            c => c.IsolationLevel,
            (c, v) => c with { IsolationLevel = v }
        ),
        new(
            "low-space-ratio",
            "the used part of its capacity above which a store gets no peers for balance",
            c => Text(c.LowSpaceRatio),
            (c, v) => c with { LowSpaceRatio = Ratio(v) }
        ),
        new(
            "verify-interval",
            "how often PD compares the replicas of each region; 0: only suspect regions",
            c => Text(c.VerifyInterval),
            (c, v) => c with { VerifyInterval = v is "0" or "0s" ? TimeSpan.Zero : Time(v) }
        ),
        new(
            "verify-rate",
            "the maximum bytes per second that a store reads for these comparisons, on average",
            c => Sizes.ExactText(c.VerifyRate),
            (c, v) => c with { VerifyRate = Size(v) }
        ),
        new(
            "remove-extra-replica",
            "whether PD removes peers that a region does not need",
            c => c.RemoveExtraReplica ? "on" : "off",
            (c, v) => c with { RemoveExtraReplica = Switch(v) }
        ),
    ];

    /// <summary>The settings of one store, except its labels.</summary>
    internal static IReadOnlyList<SchedulingSetting<PerStoreSettings>> OfStore { get; } =
    [
        new(
            "leader-weight",
            "the store's share of the leaders, in proportion to the other stores",
            p => Text(p.LeaderWeight),
            (p, v) => p with { LeaderWeight = Weight(v) }
        ),
        new(
            "region-weight",
            "the store's share of the data, in proportion to the other stores",
            p => Text(p.RegionWeight),
            (p, v) => p with { RegionWeight = Weight(v) }
        ),
        new(
            "limit",
            "new peers that the store gets per minute, in place of store-limit",
            p => p.Limit is { } limit ? Text(limit) : "",
            (p, v) => p with { Limit = Positive(v) }
        ),
    ];

    public static string LabelName(string key) => LabelPrefix + key;

    /// <exception cref="ArgumentException">There is no such setting.</exception>
    public static void CheckName(string name, bool isOfStore)
    {
        if (isOfStore && name.Length > LabelPrefix.Length && name.StartsWith(LabelPrefix, StringComparison.Ordinal))
            return;
        var names = isOfStore
            ? OfStore.Select(s => s.Name).Append($"{LabelPrefix}KEY").ToList()
            : [MaxReplicas, .. OfPd.Select(s => s.Name)];
        if (!names.Contains(name))
            throw new ArgumentException($"there is no setting {name}: use {string.Join(", ", names)}");
    }

    /// <param name="disconnectTime">A store without a heartbeat for this long gets no new peers or leaders.</param>
    /// <returns>The same configuration.</returns>
    /// <exception cref="ArgumentException">A value is invalid, or two settings contradict each other.</exception>
    public static SchedulingConfig Check(SchedulingConfig config, TimeSpan disconnectTime)
    {
        foreach (var setting in OfPd)
            setting.Change(config, setting.Read(config));
        if (config.MaxStoreDownTime < disconnectTime)
        {
            throw new ArgumentException(
                $"max-store-down-time {Text(config.MaxStoreDownTime)} is less than store-disconnect-time, "
                    + $"{Text(disconnectTime)}: stores would lose their peers between two heartbeats"
            );
        }

        return config.IsolationLevel.Length == 0 || config.LocationLabels.Contains(config.IsolationLevel)
            ? config
            : throw new ArgumentException(
                $"isolation-level {config.IsolationLevel} is not one of location-labels "
                    + $"({string.Join(", ", config.LocationLabels)})"
            );
    }

    /// <returns>
    /// The same configuration if this version doesn't know the setting: the journal may contain those of a newer one.
    /// </returns>
    /// <exception cref="ArgumentException">The value is invalid.</exception>
    public static SchedulingConfig Change(SchedulingConfig config, string name, string value) =>
        OfPd.FirstOrDefault(s => s.Name == name)?.Change(config, value) ?? config;

    /// <inheritdoc cref="Change(SchedulingConfig, string, string)"/>
    internal static PerStoreSettings Change(PerStoreSettings policy, string name, string value) =>
        name.StartsWith(LabelPrefix, StringComparison.Ordinal)
            ? policy with
            {
                Labels = new Dictionary<string, string>(policy.Labels) { [name[LabelPrefix.Length..]] = value },
            }
            : OfStore.FirstOrDefault(s => s.Name == name)?.Change(policy, value) ?? policy;

    // ---- Values

    private static ArgumentException Invalid(string value, string wanted) =>
        new($"{value} is not valid: it must be {wanted}");

    private static string Text(double value) => value.ToString(CultureInfo.InvariantCulture);

    private static int Count(string value) =>
        int.TryParse(value, NumberStyles.None, CultureInfo.InvariantCulture, out var count)
            ? count
            : throw Invalid(value, "a number, at least 0");

    private static double Number(string value, Func<double, bool> isValid, string wanted) =>
        double.TryParse(value, NumberStyles.Float, CultureInfo.InvariantCulture, out var number)
        && double.IsFinite(number)
        && isValid(number)
            ? number
            : throw Invalid(value, wanted);

    private static double Positive(string value) => Number(value, n => n > 0, "a positive number");

    private static double Weight(string value) => Number(value, n => n >= 0, "a number, at least 0");

    private static double Ratio(string value) => Number(value, n => n is > 0 and <= 1, "above 0, and at most 1");

    private static bool Switch(string value) =>
        value switch
        {
            "on" or "true" => true,
            "off" or "false" => false,
            _ => throw Invalid(value, "on or off"),
        };

    private static string[] List(string value) =>
        value.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);

    private static long Size(string value) => Sizes.TryParse(value) ?? throw Invalid(value, "a size such as 20MiB");

    private static string Text(TimeSpan time) => Durations.Text(time);

    private static TimeSpan Time(string value) =>
        Durations.TryParse(value == "0" ? "0s" : value) ?? throw Invalid(value, "a duration such as 30m or 1h30m");
}
