using Akka.Event;
using TiKvActors.Storage;

namespace TiKvActors.Actors.Diagnostics;

/// <summary>
/// Logs messages that may be about a region or about the meta group. Each format has <c>Region {RegionId}</c> as its
/// first placeholder. For the meta group, whose id means nothing to a reader, its name replaces those words.
/// </summary>
internal static class RegionLogging
{
    public static void RegionDebug(this ILoggingAdapter log, string format, ulong regionId, params object?[] values) =>
        log.Debug(FormatFor(regionId, format), ValuesFor(regionId, values));

    public static void RegionInfo(this ILoggingAdapter log, string format, ulong regionId, params object?[] values) =>
        log.Info(FormatFor(regionId, format), ValuesFor(regionId, values));

    public static void RegionWarning(
        this ILoggingAdapter log,
        string format,
        ulong regionId,
        params object?[] values
    ) => log.Warning(FormatFor(regionId, format), ValuesFor(regionId, values));

    public static void RegionError(this ILoggingAdapter log, string format, ulong regionId, params object?[] values) =>
        log.Error(FormatFor(regionId, format), ValuesFor(regionId, values));

    public static void RegionError(
        this ILoggingAdapter log,
        Exception cause,
        string format,
        ulong regionId,
        params object?[] values
    ) => log.Error(cause, FormatFor(regionId, format), ValuesFor(regionId, values));

    private static string FormatFor(ulong regionId, string format) =>
        regionId == MetaRegion.Id
            ? format.Replace("Region {RegionId}", "The meta group", StringComparison.Ordinal)
            : format;

    private static object[] ValuesFor(ulong regionId, object?[] values) =>
        (regionId == MetaRegion.Id ? values : [regionId, .. values])!;
}
