using Akka;
using Akka.Actor;
using Akka.Event;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Dispatchers;
using TiKvActors.Cluster.Diagnosis;
using TiKvActors.Protocol.Common;
using TiKvActors.Regions.Health;
using TiKvActors.Regions.Peers;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// Takes the samples for <see cref="NodeHealth"/>, and announces changes of its verdict. It runs on the store's
/// threads, so it is late if the store is. Only its child waits for the disk.
/// </summary>
internal sealed class HealthMonitor(NodeState node) : UntypedActor, IWithTimers
{
    private sealed record TakeSample;

    /// <summary>A process that uses this many cores is busy rather than starved.</summary>
    private static readonly double _busyCores = Math.Min(2, Environment.ProcessorCount / 4.0);

    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
    private readonly NodeHealth _health = node.Health;
    private readonly DiskProbe _probe = new(node.Engines.Directory, TimeProvider.System);
    private readonly IActorRef _prober = Context.ActorOf(
        BlockingIoWorker.Props().WithDispatcher("tikv.internal.dispatchers.disk-monitors"),
        "prober"
    );

    private bool _isProbing;
    private TimeSpan? _pingedAt;
    private TimeSpan _lastPing;
    private TimeSpan _sampledAt = node.Clock.Now;
    private TimeSpan _cpuTime = Environment.CpuUsage.TotalTime;

    public ITimerScheduler Timers { get; set; } = null!;

    public static Props Props(NodeState node) =>
        Akka.Actor.Props.Create(() => new HealthMonitor(node)).WithDispatcher("tikv.internal.dispatchers.store");

    protected override void PreStart() => ScheduleSample();

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case TakeSample:
                ScheduleSample();
                Sample();
                break;
            case ActorIdentity { MessageId: TimeSpan sentAt }:
                _lastPing = node.Clock.Now - sentAt;
                _pingedAt = null;
                break;
            case Done:
                _isProbing = false;
                break;
            case JobFailed failed:
                // The probe only measures delays. The engines react to a disk that fails or is full.
                _log.DiskProbeFailed(failed.Cause.Message);
                _isProbing = false;
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void ScheduleSample() => Timers.StartSingleTimer("sample", new TakeSample(), _health.Config.SampleInterval);

    private void Sample()
    {
        var now = node.Clock.Now;
        var before = _health.Verdict;
        var isProbeDue = _health.Sample(Measure(now), now);
        if (isProbeDue && !_isProbing)
            StartProbe();

        var verdict = _health.Verdict;
        if (verdict?.Cause == before?.Cause)
            return;
        if (verdict is null)
            _log.NodeRecovered();
        else
            _log.NodeDegraded(SlowNodeChecks.Describe(verdict));
        node.Store?.Actor.Tell(new StoreHeartbeats.Due());
    }

    private HealthSample Measure(TimeSpan now)
    {
        var cpuTime = Environment.CpuUsage.TotalTime;
        var cores = (cpuTime - _cpuTime) / (now - _sampledAt);
        _cpuTime = cpuTime;
        _sampledAt = now;
        var data = node.Engines.Data;
        return new HealthSample
        {
            Writes = new DiskDelays(_probe.WriteLatency, Durations.Max(node.Engines.Journal.Stall, data.Stall)),
            Reads = new DiskDelays(_probe.ReadLatency, data.Reads.OldestRead(now)),
            IsDiskFull = node.Disk.Full is not null,
            QueueDelay = MeasureQueue(now),
            IsBusy = cores >= _busyCores,
        };
    }

    /// <summary>Pings the store's actor. Heartbeats that wait for it must not be blamed on the network.</summary>
    private TimeSpan MeasureQueue(TimeSpan now)
    {
        if (_pingedAt is { } sentAt)
            return now - sentAt;
        if (node.Store is not { } store)
            return TimeSpan.Zero;
        _pingedAt = now;
        store.Actor.Tell(new Identify(now));
        return _lastPing;
    }

    private void StartProbe()
    {
        _isProbing = true;
        _prober.Tell(new BlockingIoWorker.Run("probing the disk", Probe));
    }

    private Done Probe()
    {
        _probe.Run();
        return Done.Instance;
    }
}
