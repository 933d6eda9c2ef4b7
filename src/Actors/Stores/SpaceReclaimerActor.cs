using Akka.Actor;
using Akka.Event;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Protocol;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Space;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Raw;
using TiKvActors.Storage.Resources;
using TiKvActors.Storage.Stores;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// The actor <c>/user/tikv/space</c>. Runs the steps of a <see cref="SpaceReclaimer"/> with pauses between them, and
/// the compactions that administrators ask for. A step can take minutes, so it runs on its own thread, and is cancelled
/// when the actor stops.
/// </summary>
internal sealed class SpaceReclaimerActor : UntypedActor, IWithTimers, ISpaceReclaimerHost
{
    private sealed record Work;

    /// <param name="Pause">The time until the next work.</param>
    private sealed record Worked(TimeSpan Pause);

    /// <summary>A compaction that an administrator has asked for is in progress or has ended.</summary>
    private sealed record Compacted(CompactStoreResponse State);

    /// <summary>Short steps run sequentially for this long, because timers are too coarse for their pauses.</summary>
    private static readonly TimeSpan _slice = TimeSpan.FromMilliseconds(50);

    private readonly NodeState _node;
    private readonly DiskSettings _settings;
    private readonly CancellationTokenSource _end = new();
    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
    private readonly SpaceReclaimer _reclaimer;
    private bool _isWorking;

    /// <summary>The number of the last compaction that was asked for.</summary>
    private ulong _wanted;

    /// <summary>The state of the last compaction that has started.</summary>
    private CompactStoreResponse _compaction = new() { HasEnded = true };

    // Only the working thread uses these.
    private IEnumerator<ReclaimStep>? _round;
    private TimeSpan _nextRoundAt;
    private List<ReclaimStep> _compactionSteps = [];

    public SpaceReclaimerActor(NodeState node, DiskSettings settings)
    {
        _node = node;
        _settings = settings;
        _reclaimer = new SpaceReclaimer(node.Engines, this, _end.Token);
    }

    public ITimerScheduler Timers { get; set; } = null!;

    protected override void PreStart() => WorkAfter(_settings.ReclaimInterval);

    protected override void PostStop() => _end.Cancel();

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case Work:
                WorkIfIdle();
                break;
            case Worked worked:
                _isWorking = false;
                WorkAfter(_wanted > _compaction.Number ? TimeSpan.Zero : worked.Pause);
                break;
            case Compacted compacted:
                _isWorking = false;
                _compaction = compacted.State;
                WorkIfIdle();
                break;
            case CompactStoreRequest request:
                Sender.Tell(Respond(request));
                break;
            case JobFailed failed:
                // Disk errors don't get here. The node reopens the engines.
                throw new PeerFailedException($"{failed.What} failed", failed.Cause);
            default:
                Unhandled(message);
                break;
        }
    }

    /// <summary>
    /// Returns the state of the caller's compaction. A new request makes a running compaction start again, because that
    /// may have passed keys which were deleted since. So a later compaction covers all earlier ones.
    /// </summary>
    private CompactStoreResponse Respond(CompactStoreRequest request)
    {
        if (_node.Store is null)
            return new CompactStoreResponse { HasEnded = true, Error = "the store does not serve" };
        var number = request.Number is 0 || request.Number > _wanted ? ++_wanted : request.Number;
        if (number <= _compaction.Number)
            return _compaction;
        WorkIfIdle();
        return new CompactStoreResponse { Number = number };
    }

    private void WorkAfter(TimeSpan pause) => Timers.StartSingleTimer("work", new Work(), pause);

    private void WorkIfIdle()
    {
        if (_isWorking)
            return;
        _isWorking = true;
        var compaction =
            _wanted > _compaction.Number ? new CompactStoreResponse { Number = _wanted } : _compaction.Clone();
        Task.Factory.StartNew<object>(
                () => compaction.HasEnded ? Reclaim() : Compact(compaction),
                _end.Token,
                TaskCreationOptions.LongRunning,
                TaskScheduler.Default
            )
            .PipeTo(Self, failure: e => new JobFailed("reclaiming disk space", e));
    }

    // ---- on the working thread

    private Worked Reclaim()
    {
        var clock = _node.Clock;
        var pause = TimeSpan.Zero;
        for (var sliceEnd = clock.Now + _slice; clock.Now < sliceEnd; )
        {
            var began = clock.Now;
            if (NextStep(began) is not { } step)
                return new Worked(TimeSpan.FromTicks(Math.Max(pause.Ticks, (_nextRoundAt - clock.Now).Ticks)));
            Try(step.Run);
            pause += step.PauseRatio * (clock.Now - began);
        }

        return new Worked(pause < _settings.ReclaimInterval ? pause : _settings.ReclaimInterval);
    }

    /// <returns>Null if there is nothing to do before the next round.</returns>
    private ReclaimStep? NextStep(TimeSpan now)
    {
        ReclaimStep? step = null;
        Try(() =>
        {
            step = _round?.MoveNext() == true ? _round.Current : null;
            if (step is { CanWait: false } || now < _nextRoundAt)
                return;
            // Run one step that can wait, so that the rounds' urgent steps can't starve these.
            _nextRoundAt = now + _settings.ReclaimInterval;
            _round = _reclaimer.Round().GetEnumerator();
            step ??= _round.MoveNext() ? _round.Current : null;
        });
        return step;
    }

    /// <summary>Takes the next step of an administrator's compaction.</summary>
    private Compacted Compact(CompactStoreResponse state)
    {
        var error = Try(() =>
        {
            if (state.Steps == 0)
            {
                // The rest of the round would work on ranges that no longer exist.
                _round = null;
                _compactionSteps = _reclaimer.CompactEverything();
                state.Steps = (uint)_compactionSteps.Count;
                state.BytesBefore = (ulong)_reclaimer.UsedBytes;
            }

            _compactionSteps[(int)state.StepsDone++].Run();
            state.BytesNow = (ulong)_reclaimer.UsedBytes;
        });
        // The other steps continue after a failure: they may fit into the free space, and make more.
        state.Error = error ?? state.Error;
        state.HasEnded = state.StepsDone == state.Steps;
        if (state is { HasEnded: true, Error.Length: 0 })
            _log.Compacted("all files", _node.Engines.Directory, (long)state.BytesBefore, (long)state.BytesNow);
        return new Compacted(state);
    }

    /// <returns>Null if the work has succeeded, otherwise the disk error.</returns>
    private string? Try(Action work)
    {
        try
        {
            work();
            return null;
        }
        catch (Exception e)
            when (DiskErrors.Is(e)
                || e is StorageException or EngineFailedException or IOException or UnauthorizedAccessException
            )
        {
            _log.SpaceNotReturned(_node.Engines.Directory, e.Message);
            return e.Message;
        }
    }

    IReadOnlyList<Region>? ISpaceReclaimerHost.Regions => _node.Store?.Context.Ranges.Owned;

    RegionWriteTracker ISpaceReclaimerHost.Changes => _node.Counters.Changes;

    ExpiryRule ISpaceReclaimerHost.Expiry =>
        _node.Store?.Keys is { } keys ? new ExpiryRule(keys.ApiVersion, _node.PdTime.DropExpiredBefore) : default;

    long ISpaceReclaimerHost.ReserveBytes => _settings.ReserveBytes;

    long ISpaceReclaimerHost.FreeBytes() => DiskSpace.FreeBytes(_node.Engines.Directory);

    void ISpaceReclaimerHost.Counted(ulong regionId, ulong version, RangeSize size)
    {
        if (_node.Counters.Leaderships.Contains(regionId))
            _node.Store?.Router.Find(regionId)?.Tell(new PeerMessage.Counted(version, size), ActorRefs.NoSender);
    }

    void ISpaceReclaimerHost.Compacted(string what, long bytesBefore, long bytesAfter) =>
        _log.Compacted(what, _node.Engines.Directory, bytesBefore, bytesAfter);
}
