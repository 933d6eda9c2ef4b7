using TiKvActors.Protocol.Common;
using TiKvActors.Regions.Health;

namespace TiKvActors.Simulation.Stores;

/// <summary>Samples a simulated store for the real <see cref="NodeHealth"/>, and probes its disk.</summary>
internal sealed class SimHealth(SimStore store)
{
    private TimeSpan? _probeBegan;
    private TimeSpan _lastProbe;

    public NodeHealth Node { get; } = new(new HealthConfig(store.Cluster.Timeout));

    public bool IsDegraded => Node.Verdict is not null;

    public void Start() => store.Outside(Node.Config.SampleInterval, Sample);

    private void Sample()
    {
        Start();
        if (store.IsPaused)
            return;
        var sample = new HealthSample
        {
            Writes = new DiskDelays(Durations.Max(_lastProbe, Since(_probeBegan)), Since(store.Journal.WritingSince)),
            Reads = new DiskDelays(Probe: TimeSpan.Zero, Since(store.ReadsHangSince)),
        };
        var wasDegraded = IsDegraded;
        var isProbeDue = Node.Sample(sample, store.Now);
        if (isProbeDue && _probeBegan is null)
            Probe();
        if (wasDegraded == IsDegraded)
            return;
        store.World.Coverage.Count(IsDegraded ? "health: degraded" : "health: recovered");
        if (store.World.IsTracing)
            store.World.Trace($"store {store.Id} {(IsDegraded ? $"is degraded: {Node.Verdict}" : "has recovered")}");
    }

    private void Probe()
    {
        _probeBegan = store.World.Now;
        store.Outside(store.DiskLatency, () =>
        {
            _lastProbe = Since(_probeBegan);
            _probeBegan = null;
        });
    }

    private TimeSpan Since(TimeSpan? start) => store.World.Now - start ?? TimeSpan.Zero;
}
