using TiKvActors.Protocol;
using static TiKvActors.Protocol.Common.Durations;

namespace TiKvActors.Regions.Health;

/// <summary>
/// Decides whether this node is degraded, that is, much slower than its peers (docs/internals/health.md). Safety never
/// depends on the verdict. Deterministic and thread-safe. All callers pass the same monotonic clock. The comparison
/// with peers follows IASO (Panda et al., 2019). Compare TiKV's components/health_controller.
/// </summary>
internal sealed class NodeHealth(HealthConfig config)
{
    /// <summary>One slow link doesn't show at which of its ends the fault is.</summary>
    private const int MinLinks = 2;

    private static readonly HealthCause[] _causes = Enum.GetValues<HealthCause>();
    private static readonly HealthCause[] _diskCauses = [HealthCause.DiskWrites, HealthCause.DiskReads];

    /// <summary>A full disk counts as one that delays writes indefinitely.</summary>
    private static readonly TimeSpan _fullDiskDelay = TimeSpan.FromDays(1);

    private readonly Lock _gate = new();
    private readonly Dictionary<string, OtherNode> _others = [];
    private readonly DelayTracker _cpu = new(config);
    private readonly DelayTracker _writes = new(config);
    private readonly DelayTracker _reads = new(config);
    private readonly DelayTracker _space = new(config);
    private TimeSpan? _sampledAt;
    private TimeSpan _sinceProbe;
    private TimeSpan _probation;

    /// <summary>The time since the last bad verdict, without gaps in sampling; null if never degraded.</summary>
    private TimeSpan? _healthyFor;
    private volatile Slowdown? _slowdown;
    private volatile HealthReport _report = new();

    public HealthConfig Config => config;

    /// <summary>Why the node is degraded; null if it isn't.</summary>
    public Slowdown? Verdict => _slowdown is { IsDegraded: true } verdict ? verdict : null;

    /// <summary>The <see cref="Verdict"/>, or else a delay that is only reported; null if none.</summary>
    public Slowdown? Slowdown => _slowdown;

    /// <summary>Whether the node is degraded by its CPU or network, and not merely on probation.</summary>
    public bool DelaysMessages =>
        _report is { Level: HealthLevel.Degraded, Cause: HealthCause.Cpu or HealthCause.Network } report
        && report.DelayMillis[(int)report.Cause] >= config.MinDelay.TotalMilliseconds;

    /// <summary>The verdict on TiKV's scale from 1 to 100. PD and clients avoid a store from 80 on.</summary>
    public int SlowScore => Verdict is null ? 1 : 100;

    /// <summary>The report for the node's heartbeats.</summary>
    public HealthReport Report => _report;

    /// <summary>Records a heartbeat of another node's store or meta group member.</summary>
    /// <param name="report">Null if the heartbeat has none, so that the last one still holds.</param>
    /// <param name="roundTrip">The round trip that the heartbeat has completed.</param>
    public void Receive(string node, HealthReport? report, TimeSpan roundTrip, TimeSpan now)
    {
        lock (_gate)
        {
            if (!_others.TryGetValue(node, out var other))
            {
                other = new OtherNode(config);
                _others.Add(node, other);
            }

            other.Receive(report, roundTrip, now);
        }
    }

    /// <summary>Returns the last round trip to each node whose heartbeats arrive, ordered by address.</summary>
    public List<RoundTrip> RoundTrips()
    {
        lock (_gate)
        {
            return _others
                .Select(o => new RoundTrip { Address = o.Key, Micros = (uint)o.Value.RoundTrip.TotalMicroseconds })
                .OrderBy(trip => trip.Address, StringComparer.Ordinal)
                .ToList();
        }
    }

    /// <summary>
    /// Ignores the delay of a link for a while, because this node's own data causes it. Moving the node's leaders would
    /// only move that load.
    /// </summary>
    public void NoteBusyLink(string node, TimeSpan now)
    {
        lock (_gate)
        {
            if (_others.TryGetValue(node, out var other))
                other.BusyUntil = now + config.Window / 3;
        }
    }

    /// <summary>
    /// Updates the verdict. Call it <see cref="HealthConfig.SampleInterval"/> after the last call: any further time
    /// counts as a wait for the CPU.
    /// </summary>
    /// <returns>True if the caller should probe the disk now, unless a probe is running.</returns>
    public bool Sample(HealthSample sample, TimeSpan now)
    {
        lock (_gate)
        {
            var elapsed = now - _sampledAt ?? config.SampleInterval;
            _sampledAt = now;
            ForgetSilentNodes(now);
            Track(sample, elapsed, now);
            _slowdown = Judge(elapsed) ?? FindSlowDisk() ?? FindLossyNetwork();
            _report = BuildReport();

            _sinceProbe += elapsed;
            if (_sinceProbe < config.IdleProbeInterval && !IsAnyDiskSuspect(sample))
                return false;
            _sinceProbe = TimeSpan.Zero;
            return true;
        }
    }

    private void ForgetSilentNodes(TimeSpan now)
    {
        foreach (var (node, other) in _others)
        {
            if (now - other.HeardAt > config.Window)
                _others.Remove(node);
        }
    }

    private void Track(HealthSample sample, TimeSpan elapsed, TimeSpan now)
    {
        // Moving the leaders of a busy node would only move its load.
        var cpuBaseline = sample.IsBusy ? null : PeerDelay(HealthCause.Cpu);
        _cpu.Add(Max(elapsed - config.SampleInterval, sample.QueueDelay), cpuBaseline, elapsed, now);
        _writes.Add(DelayOf(sample.Writes, config.MinStall), Baseline(HealthCause.DiskWrites), elapsed, now);
        _reads.Add(DelayOf(sample.Reads, config.HangTime), Baseline(HealthCause.DiskReads), elapsed, now);
        _space.Add(sample.IsDiskFull ? _fullDiskDelay : TimeSpan.Zero, Baseline(HealthCause.DiskSpace), elapsed, now);
        var networkBaseline = Baseline(HealthCause.Network);
        foreach (var other in _others.Values)
            other.Link.Add(other.TakeLinkDelay(elapsed), now < other.BusyUntil ? null : networkBaseline, elapsed, now);
    }

    private static TimeSpan DelayOf(DiskDelays disk, TimeSpan minStall) =>
        disk.Stall >= minStall ? Max(disk.Stall, disk.Probe) : disk.Probe;

    /// <summary>A wait for the CPU prolongs all other measurements, so these must exceed it as well.</summary>
    private TimeSpan? Baseline(HealthCause cause) => PeerDelay(cause) is { } delay ? Max(delay, _cpu.Peak) : null;

    /// <summary>
    /// Returns the upper median of the peers' delays, without the long ones of degraded peers; null if none are left.
    /// </summary>
    private TimeSpan? PeerDelay(HealthCause cause)
    {
        var delays = _others
            .Values.Where(o => !o.IsDegraded || o.DelayOf(cause) < config.MinDelay)
            .Select(o => o.DelayOf(cause))
            .Order()
            .ToList();
        return delays.Count == 0 ? null : delays[delays.Count / 2];
    }

    /// <summary>The node's network is as good as its best link. Returns null if there are too few links.</summary>
    private DelayTracker? TrackerOf(HealthCause cause) =>
        cause switch
        {
            HealthCause.Cpu => _cpu,
            HealthCause.DiskWrites => _writes,
            HealthCause.DiskReads => _reads,
            HealthCause.DiskSpace => _space,
            _ when _others.Count < MinLinks => null,
            _ => _others.Values.Select(o => o.Link).MinBy(link => (link.HasLostTooMuch, link.Peak)),
        };

    private Slowdown? Judge(TimeSpan elapsed)
    {
        foreach (var cause in _causes)
        {
            if (TrackerOf(cause) is not { HasLostTooMuch: true } || !MayBeDegradedBy(cause))
                continue;
            if (Verdict is null)
                _probation = NextProbation();
            _healthyFor = TimeSpan.Zero;
            return Describe(cause, isDegraded: true);
        }

        _healthyFor += Min(elapsed, config.MaxLossPerSample);
        if (_healthyFor is not { } healthyFor || healthyFor >= _probation)
            return null;
        return new Slowdown(Verdict) { ProbationSeconds = (uint)Math.Ceiling((_probation - healthyFor).TotalSeconds) };
    }

    /// <summary>
    /// A load that follows the leaders could slow one node after the other. So only a full or hung disk can degrade a
    /// node whose peers are mostly degraded already.
    /// </summary>
    private bool MayBeDegradedBy(HealthCause cause)
    {
        var degraded = _others.Values.Count(other => other.IsDegraded);
        return Verdict is not null || 2 * degraded <= _others.Count || cause == HealthCause.DiskSpace || IsDiskHung;
    }

    private bool IsDiskHung => Max(_writes.Peak, _reads.Peak) >= config.HangTime;

    /// <summary>A node that is slow only while it leads must not take its leaders back every few seconds.</summary>
    private TimeSpan NextProbation()
    {
        var hasRelapsed = _healthyFor < _probation + config.RelapseTime;
        return hasRelapsed ? Min(_probation * 2, config.MaxProbation) : config.MinProbation;
    }

    private Slowdown? FindSlowDisk()
    {
        foreach (var cause in _diskCauses)
        {
            var disk = TrackerOf(cause)!;
            if (disk.SlowFor >= config.SlowDiskTime && disk.Peak >= config.MinStall)
                return Describe(cause, isDegraded: false);
        }

        return null;
    }

    /// <summary>TCP turns each lost packet into a short delay. Together they may be too little for a verdict.</summary>
    private Slowdown? FindLossyNetwork()
    {
        var delay = _others.Count < MinLinks ? TimeSpan.Zero : _others.Values.Min(other => other.Link.Stutter);
        if (delay == TimeSpan.Zero)
            return null;
        return new Slowdown { Cause = HealthCause.Network, DelayMillis = (uint)delay.TotalMilliseconds };
    }

    private Slowdown Describe(HealthCause cause, bool isDegraded) =>
        new()
        {
            Cause = cause,
            DelayMillis = PeakMillis(cause),
            IsDegraded = isDegraded,
        };

    private HealthReport BuildReport()
    {
        var report = new HealthReport { DelayMillis = { _causes.Select(PeakMillis) } };
        if (Verdict is { } verdict)
        {
            report.Level = IsDiskHung ? HealthLevel.Hung : HealthLevel.Degraded;
            report.Cause = verdict.Cause;
        }

        return report;
    }

    private uint PeakMillis(HealthCause cause) => (uint)(TrackerOf(cause)?.Peak.TotalMilliseconds ?? 0);

    /// <summary>While one disk is suspect, all nodes probe theirs. Otherwise an idle node would seem fast.</summary>
    private bool IsAnyDiskSuspect(HealthSample sample) =>
        Max(sample.Writes.Stall, sample.Reads.Stall) >= config.MinDelay / 2
        || Max(_writes.Peak, _reads.Peak) >= config.SuspectDelay
        || _others.Values.Any(other => _diskCauses.Max(other.DelayOf) >= config.MinDelay);

    private sealed class OtherNode(HealthConfig config)
    {
        /// <summary>The base round trip grows at this rate until it meets a measurement, as routes change.</summary>
        private const double BaseGrowth = 0.001;

        private HealthReport? _report;
        private TimeSpan _baseRoundTrip = config.MaxBaseRoundTrip;
        private TimeSpan _linkDelay;

        public DelayTracker Link { get; } = new(config);

        public TimeSpan BusyUntil { get; set; }

        public TimeSpan HeardAt { get; private set; }

        public TimeSpan RoundTrip { get; private set; }

        public bool IsDegraded => _report is { Level: not HealthLevel.Healthy };

        public TimeSpan DelayOf(HealthCause cause) =>
            TimeSpan.FromMilliseconds(_report?.DelayMillis.ElementAtOrDefault((int)cause) ?? 0);

        public void Receive(HealthReport? report, TimeSpan roundTrip, TimeSpan now)
        {
            _report = report ?? _report;
            HeardAt = now;
            RoundTrip = roundTrip;
            _baseRoundTrip = Min(_baseRoundTrip, roundTrip);
            _linkDelay = Max(_linkDelay, roundTrip - _baseRoundTrip);
        }

        /// <summary>Returns the most by which a round trip has exceeded the base since the last call.</summary>
        public TimeSpan TakeLinkDelay(TimeSpan elapsed)
        {
            var delay = _linkDelay;
            // An outage shows only after its end, as one long round trip. The following samples count the rest of it.
            var isOutage = delay > config.MaxLossPerSample;
            _linkDelay = isOutage ? Max(Min(delay, config.Window) - elapsed, TimeSpan.Zero) : TimeSpan.Zero;
            _baseRoundTrip = Min(_baseRoundTrip + (elapsed * BaseGrowth), config.MaxBaseRoundTrip);
            return delay;
        }
    }
}
