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

    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
    private readonly NodeHealth _health = node.Health;
    private readonly DiskProbe _probe = new(node.Engines.Directory, TimeProvider.System);
    private readonly IActorRef _prober = Context.ActorOf(
        BlockingIoWorker.Props().WithDispatcher("tikv.internal.dispatchers.disk-monitors"),
        "prober"
    );

    private bool _isProbing;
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
        var cpuUsage = (cpuTime - _cpuTime) / (now - _sampledAt) / Environment.ProcessorCount;
        _cpuTime = cpuTime;
        _sampledAt = now;
        var data = node.Engines.Data;
        return new HealthSample
        {
            Writes = new DiskDelays(_probe.WriteLatency, Durations.Max(node.Engines.Journal.Stall, data.Stall)),
            Reads = new DiskDelays(_probe.ReadLatency, data.Reads.OldestRead(now)),
            IsDiskFull = node.Disk.Full is not null,
            CpuUsage = cpuUsage,
        };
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
