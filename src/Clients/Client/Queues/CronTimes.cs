using Cronos;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Queues;

/// <summary>
/// The occurrences of a cron expression in a time zone. Times that the clocks skip occur when they go forward. Times
/// that they repeat occur once, unless the time of day has an asterisk, a range or a step.
/// <para>
/// Cronos only gets local times, because it misreads zones whose standard time is their summer time, as Ireland's is.
/// </para>
/// </summary>
internal sealed class CronTimes
{
    /// <summary>No zone changes its offset twice within this time.</summary>
    private static readonly TimeSpan _steadyTime = TimeSpan.FromDays(1);

    private readonly CronExpression _expression;
    private readonly TimeZoneInfo _zone;
    private readonly bool _isInterval;

    /// <exception cref="ArgumentException">The expression is invalid or ambiguous.</exception>
    public CronTimes(string cron, TimeZoneInfo zone)
    {
        _expression = Parse(cron);
        _zone = zone;
        var fields = CronDays.FieldsOf(cron.TrimStart().StartsWith('@') ? $"{_expression}" : cron);
        _isInterval = fields[..^3].Any(field => field.AsSpan().ContainsAny("*?-/"));
    }

    /// <summary>Returns the text by which instances compare their schedules. It is stored.</summary>
    public override string ToString() => $"{_expression} {_zone.Id}";

    /// <returns><see cref="DateTimeOffset.MaxValue"/> if there is none.</returns>
    public DateTimeOffset NextAfter(DateTimeOffset time)
    {
        var from = time.UtcDateTime;
        var isInclusive = false;
        while (true)
        {
            var offset = _zone.GetUtcOffset(from);
            if (_expression.GetNextOccurrence(from + offset, isInclusive) is not { } local)
                return DateTimeOffset.MaxValue;
            var next = local - offset;
            if (FindChange(from, next) is { } change)
            {
                var isSkipped = local < change + _zone.GetUtcOffset(change);
                if (isSkipped)
                    return change;
                from = change;
                isInclusive = true;
            }
            else if (!_isInterval && IsRepeated(next))
            {
                from = next;
                isInclusive = false;
            }
            else
            {
                return next;
            }
        }
    }

    private static CronExpression Parse(string cron)
    {
        ArgumentNullException.ThrowIfNull(cron);
        var format = CronDays.FieldsOf(cron).Length == 6 ? CronFormat.IncludeSeconds : CronFormat.Standard;
        CronExpression expression;
        try
        {
            expression = CronExpression.Parse(cron, format);
        }
        catch (Exception e) when (e is CronFormatException or MissingSeedException or ArgumentException)
        {
            var reason = e is MissingSeedException ? "replace H by a number" : e.Message;
            throw new ArgumentException($"\"{cron}\" is no cron expression: {reason}", nameof(cron), e);
        }

        if (CronDays.AreAmbiguous(cron))
            throw new ArgumentException($"\"{cron}\" {CronDays.Problem}. {CronDays.Advice}", nameof(cron));
        if (expression.GetNextOccurrence(DateTime.UnixEpoch) is null)
            throw new ArgumentException($"the cron expression \"{cron}\" never occurs", nameof(cron));
        return expression;
    }

    /// <summary>Returns whether the clocks have shown the local time of a moment before.</summary>
    private bool IsRepeated(DateTime moment)
    {
        var earlier = _zone.GetUtcOffset(moment - _steadyTime);
        var setBack = earlier - _zone.GetUtcOffset(moment);
        return setBack > TimeSpan.Zero && _zone.GetUtcOffset(moment - setBack) == earlier;
    }

    /// <summary>Returns the first moment up to the end that has another offset than the start; null if none.</summary>
    private DateTime? FindChange(DateTime start, DateTime end)
    {
        var offset = _zone.GetUtcOffset(start);
        var unchanged = start;
        // Each step that passes the change is halved.
        for (var step = _steadyTime.Ticks; unchanged < end; )
        {
            var probe = unchanged.AddTicks(Math.Min(step, (end - unchanged).Ticks));
            if (_zone.GetUtcOffset(probe) == offset)
                unchanged = probe;
            else if (step > 1)
                step /= 2;
            else
                return probe;
        }

        return null;
    }
}
