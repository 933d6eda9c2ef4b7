using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Queues;

/// <summary>An expression that is in force.</summary>
/// <param name="Text">The expression with its time zone.</param>
/// <param name="Next">Its next occurrence, as of the last visit of an instance that has it.</param>
/// <param name="Absence">How long only instances with other expressions have visited.</param>
internal sealed record ScheduleExpression(string Text, DateTimeOffset Next, TimeSpan Absence);

/// <summary>
/// The expressions of a recurring job that are in force, which are several during a deployment. See
/// docs/internals/queues.md.
/// </summary>
internal sealed record ScheduleState(ScheduleExpression[] Expressions, DateTimeOffset LastVisit)
{
    /// <summary>The longest time between two visits of a running instance.</summary>
    public static readonly TimeSpan VisitInterval = TimeSpan.FromSeconds(30);

    private static readonly TimeSpan _maxAbsence = 4 * VisitInterval;

    /// <summary>The due time with which the last job was enqueued. A snooze or a retry gives it another.</summary>
    public DateTimeOffset? LastJobDue { get; init; }

    public bool Has(CronTimes times) => Array.Exists(Expressions, own => own.Text == $"{times}");

    /// <summary>
    /// Returns the first occurrence without a job. An expression that was not in force has missed none, but takes over
    /// what those have missed that the last instances had.
    /// </summary>
    /// <returns>Null if none is known.</returns>
    public DateTimeOffset? FindUnserved(CronTimes times, DateTimeOffset servedUntil) =>
        Has(times)
            ? times.NextAfter(servedUntil)
            : Expressions
                .Where(other => other.Absence < VisitInterval && other.Next > servedUntil)
                .MinBy(other => other.Next)
                ?.Next;

    /// <summary>Returns the state after a visit of an instance, which has served all that was due.</summary>
    public ScheduleState Visit(CronTimes times, DateTimeOffset now)
    {
        // An outage retires no expression, because nothing shows which one has ended.
        var passed = Durations.Min(Durations.Max(now - LastVisit, TimeSpan.Zero), VisitInterval);
        var others = Expressions
            .Where(other => other.Text != $"{times}")
            .Select(other => other with { Absence = other.Absence + passed })
            .Where(other => other.Absence <= _maxAbsence)
            .ToList();
        return this with
        {
            Expressions = [new($"{times}", times.NextAfter(now), TimeSpan.Zero), .. others],
            // A single expression needs no write between its occurrences.
            LastVisit = others.Count > 0 ? now : default,
        };
    }
}
