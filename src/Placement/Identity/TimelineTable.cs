using System.Buffers.Binary;
using System.Security.Cryptography;
using TiKvActors.Placement.Requests;
using TiKvActors.Protocol;

namespace TiKvActors.Placement.Identity;

/// <summary>Records the cluster's <see cref="Timeline"/> (docs/internals/timeline.md).</summary>
internal sealed class TimelineTable(PdIncarnations incarnations)
{
    /// <summary>
    /// The number of eras, and of spans, that are kept. Older positions and wall-clock times are refused.
    /// </summary>
    private const int MaxItems = Timeline.MaxEras;

    /// <summary>How much the offset between timestamps and the wall clock may vary within a span.</summary>
    private const long PrecisionMillis = 10;

    /// <summary>Smaller clock steps are treated as normal skew between two clocks.</summary>
    private const long MinStepMillis = 2_000;

    /// <summary>How far ahead of a correct clock the TSO window may end after a reset of PD.</summary>
    private const long ResetWindowMillis = 10_000;

    /// <summary>The spans that the next window of timestamps makes durable.</summary>
    private readonly List<ClockSpan> _unsaved = [];

    /// <summary>The last call of <see cref="NoteClock"/>.</summary>
    private (TimeSpan Now, long Time, ulong Next)? _noted;

    public Timeline Saved { get; set; } = new();

    /// <inheritdoc cref="Timeline.Lead"/>
    public long Lead => LastSpan?.Lead ?? 0;

    private ClockSpan? LastSpan => _unsaved.LastOrDefault() ?? Saved.Spans.LastOrDefault();

    private ulong WindowEnd => Timeline.FirstTimestampOf(incarnations.TimestampWindowEnd);

    /// <summary>Returns a copy that has the newest spans, too.</summary>
    public Timeline Read() => new(Saved) { Spans = { _unsaved } };

    internal void Get(GetTimelineRequest request, PdCall<GetTimelineResponse> call)
    {
        call.Response.Timeline = Read();
        call.Response.WindowEnd = WindowEnd;
        call.Response.Time = call.Wall - Lead;
        if (!request.Marks)
            return;
        call.Events.Add(new TimelineMarked());
        call.Response.Timeline.Eras[^1].Marks++;
    }

    /// <summary>
    /// Starts a span if PD has just started, or if the offset between timestamps and the wall clock has changed.
    /// </summary>
    /// <param name="now">Monotonic.</param>
    /// <param name="time">The wall-clock time.</param>
    /// <param name="pdTime">The time that timestamps follow.</param>
    /// <param name="next">The lowest timestamp that was not issued yet.</param>
    public void NoteClock(TimeSpan now, long time, long pdTime, ulong next)
    {
        var isFirst = _noted is null;
        var isStep = _noted is { } before
            ? Math.Abs(time - before.Time - (now - before.Now).TotalMilliseconds) > MinStepMillis
            : time < TimeOfLastWindow() - MinStepMillis;
        _noted = (now, time, next);
        var reached = Math.Max(pdTime, TimestampLayout.Physical((long)(LastSpan?.First ?? 0)));
        var isRaised = TimestampLayout.Physical((long)next) > reached + PrecisionMillis;
        var lead = pdTime - time;
        if (!isFirst && !isStep && !isRaised && Math.Abs(lead - Lead) <= PrecisionMillis)
            return;
        var first = Math.Max(next, Timeline.FirstTimestampOf(pdTime));
        Append(
            _unsaved,
            new ClockSpan
            {
                Time = time,
                Lead = lead,
                First = first,
                FollowsStep = isStep,
            }
        );
    }

    /// <summary>Adds to a window what the timeline has to persist.</summary>
    public TimestampWindowExtended AddTo(TimestampWindowExtended window) =>
        new(window)
        {
            NextTimestamp = _noted?.Next ?? 0,
            Time = _noted?.Time ?? 0,
            Spans = { _unsaved },
        };

    public void Apply(IncarnationStarted started) => BeginEra(new Era { Id = IdOf(started.Id.Span) });

    public void Apply(TimestampWindowExtended window)
    {
        Saved.LastTime = window.Time;
        var era = Saved.Eras[^1];
        era.ConfirmedUntil = window.NextTimestamp;
        foreach (var span in window.Spans)
        {
            if (era.Begin == 0)
                era.Begin = span.First;
            _unsaved.Remove(span);
            Append(Saved.Spans, span);
        }
    }

    public void ApplyRelease()
    {
        if (Saved.Eras is [.., var era])
            era.ConfirmedUntil = ulong.MaxValue;
    }

    public void ApplyMark() => Saved.Eras[^1].Marks++;

    public void ApplyLoss()
    {
        var last = Saved.Eras[^1];
        BeginEra(
            new Era
            {
                Id = last.Id + 2,
                Begin = last.Begin == 0 ? 0 : WindowEnd,
                ConfirmedUntil = last.ConfirmedUntil,
                FollowsLoss = true,
            }
        );
    }

    /// <summary>After a reset that has lost the timeline, only the end of the window is known.</summary>
    private long TimeOfLastWindow() =>
        Saved.LastTime != 0 ? Saved.LastTime : incarnations.TimestampWindowEnd - ResetWindowMillis;

    private void BeginEra(Era era)
    {
        era.PreviousEnd = WindowEnd;
        Saved.Eras.Add(era);
        if (Saved.Eras.Count > MaxItems)
            Saved.Eras.RemoveAt(0);
    }

    private static void Append(IList<ClockSpan> spans, ClockSpan span)
    {
        spans.Add(span);
        if (spans.Count <= MaxItems)
            return;
        spans.RemoveAt(0);
        spans[0] = new ClockSpan(spans[0]) { FollowsStep = true };
    }

    /// <summary>Returns an odd number, so that no id is 0.</summary>
    private static ulong IdOf(ReadOnlySpan<byte> incarnation) =>
        BinaryPrimitives.ReadUInt64LittleEndian(SHA256.HashData(incarnation)) | 1;
}
