using System.Globalization;

namespace TiKvActors.Protocol;

/// <summary>
/// A durable position in a cluster's history. A cluster that has the mark has everything that was read before it was
/// made.
/// </summary>
internal readonly record struct TimelineMark(ulong Era, ulong Number);

/// <summary>
/// Identifies a cluster's history, and converts between timestamps and wall-clock time (docs/internals/timeline.md).
/// </summary>
internal sealed partial class Timeline
{
    /// <summary>The reason that errors give for a position from another history.</summary>
    public const string Reverted = "the cluster was reverted to an older state";

    public const int MaxEras = 256;

    private const string Recovered = "an unsafe recovery has discarded committed writes";

    public TimelineMark LastMark => new(Eras[^1].Id, Eras[^1].Marks);

    /// <summary>How far timestamps are ahead of the wall-clock time now, in milliseconds.</summary>
    public long Lead => LeadAt(ulong.MaxValue);

    /// <summary>
    /// Returns whether a mark is from this history. The newest era may have got marks since the timeline was read.
    /// </summary>
    public bool Has(TimelineMark mark) =>
        Eras.Any(era => era.Id == mark.Era && (mark.Number <= era.Marks || era.Id == Eras[^1].Id));

    /// <summary>Returns whether a timestamp is older than the eras that are kept, and can't be judged.</summary>
    public bool HasForgotten(ulong timestamp) => Eras.Count >= MaxEras && timestamp < Eras[0].PreviousEnd;

    /// <summary>
    /// Returns whether a timestamp is between two eras, so that only another history can have issued it.
    /// </summary>
    public bool Skips(ulong timestamp) =>
        Eras.Any(era => era.PreviousEnd != 0 && timestamp > era.PreviousEnd && timestamp + 1 < era.Begin);

    /// <summary>
    /// Returns why the cluster may lack what was read at a timestamp before a mark was made; null if it has it.
    /// </summary>
    public string? CheckInHistory(TimelineMark mark, ulong timestamp) =>
        Has(mark) ? CheckInHistory(mark.Era, timestamp) : Reverted;

    /// <summary>Returns why the cluster may lack what was read up to a timestamp; null if nothing says so.</summary>
    /// <param name="eraId">The era in which it was read; 0 if unknown.</param>
    public string? CheckInHistory(ulong eraId, ulong timestamp)
    {
        if (Skips(timestamp))
            return Reverted;
        if (eraId == 0)
            return timestamp != 0 && Eras.Any(era => era.FollowsLoss && timestamp < era.PreviousEnd) ? Recovered : null;
        var since = Eras.SkipWhile(era => era.Id != eraId).ToList();
        if (since.Skip(1).Any(era => era.FollowsLoss))
            return Recovered;
        return since.Count == 0 || (since.Count > 1 && timestamp > since[1].PreviousEnd) ? Reverted : null;
    }

    /// <summary>
    /// Returns whether a commit is from the last seconds of an era that ended with a crash, or with a copy of a running
    /// node.
    /// </summary>
    public bool IsInDoubt(ulong eraId, ulong commitTs) =>
        commitTs != 0 && Eras.SkipLast(1).Any(era => era.Id == eraId && commitTs >= era.ConfirmedUntil);

    /// <summary>Returns how far a timestamp was ahead of the wall-clock time, in milliseconds.</summary>
    public long LeadAt(ulong timestamp) => Spans.LastOrDefault(span => span.First <= timestamp)?.Lead ?? 0;

    /// <summary>Returns the wall-clock time of a timestamp, in Unix milliseconds.</summary>
    public long TimeOf(ulong timestamp) =>
        TimestampLayout.Physical((long)Math.Min(timestamp, long.MaxValue)) - LeadAt(timestamp);

    /// <summary>
    /// Extends a duration that ends at PD's current time by the timestamp jumps within it. In milliseconds.
    /// </summary>
    public long WithJumps(long length, long pdTime) =>
        length == 0 ? 0 : length + Math.Max(0, Lead - LeadAt(FirstTimestampOf(pdTime - length)));

    /// <summary>Finds the timestamp of a wall-clock time.</summary>
    /// <returns>The best guess, and why it can't be trusted; null if it can.</returns>
    public (ulong Timestamp, string? Doubt) Find(long time)
    {
        var index = Spans.Count - 1;
        while (index >= 0 && Spans[index].Time > time)
            index--;
        var span = index < 0 ? new ClockSpan() : Spans[index];
        var timestamp = FirstTimestampOf(time + span.Lead);
        var stoodStill = TimestampLayout.Physical((long)timestamp) < TimestampLayout.Physical((long)span.First);
        // While PD was down, nothing changed.
        if (index + 1 < Spans.Count && (timestamp >= Spans[index + 1].First || Skips(timestamp)))
            timestamp = Spans[index + 1].First - 1;
        if (Spans.Skip(index + 1).LastOrDefault(later => later.FollowsStep) is { } step)
            return (
                timestamp,
                $"the cluster's clock was changed since, and only times after {TextOf(step.Time)} are certain"
            );
        return stoodStill
            ? (
                span.First - 1,
                $"timestamps did not advance from {TextOf(span.Time)} to {TextOf(TimeOf(span.First))}, "
                    + "as when PD starts"
            )
            : (timestamp, null);
    }

    /// <summary>Returns the lowest timestamp of a millisecond of PD's time.</summary>
    public static ulong FirstTimestampOf(long milliseconds) =>
        (ulong)TimestampLayout.Compose(Math.Clamp(milliseconds, 0, TimestampLayout.PhysicalCount - 1), 0);

    /// <summary>Returns a wall-clock time in the form that commands accept.</summary>
    public static string TextOf(long time) =>
        DateTimeOffset
            .FromUnixTimeMilliseconds(time)
            .ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture);
}
