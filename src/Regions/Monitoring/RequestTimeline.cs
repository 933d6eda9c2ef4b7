using System.Runtime.CompilerServices;

namespace TiKvActors.Regions.Monitoring;

/// <summary>
/// Measures how long one request stays in each stage. The request is in exactly one stage at a time, so the stages add
/// up to its duration. Nothing may be decided from a timeline, because it reads the clock; the simulation's requests
/// have none. Only the thread that has the request may use it.
/// </summary>
/// <param name="startedAt">The timestamp of <paramref name="time"/> at which the request entered the queue.</param>
internal sealed class RequestTimeline(TimeProvider time, long startedAt, RequestTrace? trace = null)
{
    [InlineArray(RequestStages.Count)]
    private struct StageSums
    {
        private float _first;
    }

    private readonly long _startedAt = startedAt;
    private long _enteredAt = startedAt;
    private int _passed = 1 << (int)RequestStage.Queue;
    private volatile bool _hasEnded;

    /// <summary>
    /// The time in each stage, in units of the clock's timestamps. Floats keep the object small, and are exact enough.
    /// </summary>
    private StageSums _sums;

    public RequestStage Stage { get; private set; }

    /// <summary>Null unless the request is traced.</summary>
    public RequestTrace? Trace { get; } = trace;

    /// <summary>The index of the request's latest Raft entry; 0 if it has none.</summary>
    public ulong EntryIndex { get; private set; }

    /// <summary>True once the request is answered. Thread-safe.</summary>
    public bool HasEnded => _hasEnded;

    /// <summary>The time from the start to the last change of the stage, or to the end.</summary>
    public double Seconds => (double)(_enteredAt - _startedAt) / time.TimestampFrequency;

    /// <summary>
    /// Ends the current stage, and begins another one. The times of a stage that is entered repeatedly are added up.
    /// </summary>
    public void Enter(RequestStage stage)
    {
        if (stage == Stage)
            return;
        Leave();
        Stage = stage;
        _passed |= 1 << (int)stage;
    }

    /// <summary>
    /// Records that the request's writes are in an entry of the leader's log, which is not being persisted yet.
    /// </summary>
    public void EnterLog(ulong index)
    {
        EntryIndex = index;
        Enter(RequestStage.Propose);
    }

    public void End()
    {
        Leave();
        _hasEnded = true;
    }

    public bool HasPassed(RequestStage stage) => (_passed & (1 << (int)stage)) != 0;

    public double SecondsIn(RequestStage stage) => (double)_sums[(int)stage] / time.TimestampFrequency;

    private void Leave()
    {
        var now = time.GetTimestamp();
        _sums[(int)Stage] += now - _enteredAt;
        Trace?.AddStage(Stage, time.GetElapsedTime(_startedAt, now));
        _enteredAt = now;
    }
}
