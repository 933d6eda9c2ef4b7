using System.Diagnostics;
using Akka.Actor;
using Akka.Event;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Network;
using TiKvActors.Cluster.History;
using TiKvActors.Protocol;
using TiKvActors.Storage.Resources;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Nodes;

/// <summary>
/// <c>/user/tikv/monitor</c>: samples the node's statistics, answers <see cref="NodeReportRequest"/>, and changes the
/// log level. It runs on every node, whether the engines are open or not, and needs neither PD nor other nodes.
/// </summary>
internal sealed class NodeMonitor : UntypedActor, IWithTimers
{
    private sealed record TakeSample;

    /// <summary>How long another node may take to respond.</summary>
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(2);

    private readonly TikvExtension _tikv;
    private readonly NodeMonitoringData _records = NodeMonitoringData.Get(Context.System);
    private readonly AkkaCluster _cluster = AkkaCluster.Get(Context.System);
    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
    private readonly NodeReporter _reporter;
    private long _sampledAt = Stopwatch.GetTimestamp();
    private TimeSpan _cpuTime = Environment.CpuUsage.TotalTime;

    /// <summary>The store's id, which stays known while the engines are closed.</summary>
    private ulong _storeId;

    public NodeMonitor(TikvExtension tikv)
    {
        _tikv = tikv;
        _reporter = new NodeReporter(Context.System, tikv);
    }

    public ITimerScheduler Timers { get; set; } = null!;

    private static long Now => TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds();

    protected override void PreStart()
    {
        if (_records.ChosenLogLevel is { } level)
            Context.System.EventStream.SetLogLevel(level);
        ScheduleSample();
    }

    protected override void OnReceive(object message)
    {
        _storeId = _tikv.Store?.StoreId ?? _storeId;
        switch (message)
        {
            case TakeSample:
                _records.History.Add(Sample());
                NativeHeap.TrimIfNeeded(_tikv.Settings.Budget);
                ScheduleSample();
                break;
            case NodeReportRequest request:
                _reporter.ReportAsync(request, _storeId).PipeTo(Sender);
                break;
            case SetLogLevelRequest request
                when request.Address.Length == 0 || NetworkAddress.Normalize(request.Address) == _tikv.Address:
                Sender.Tell(new SetLogLevelResponse { Error = SetLogLevel(request.Level) });
                break;
            case SetLogLevelRequest request:
                Forward(NetworkAddress.Normalize(request.Address), request.Level);
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void ScheduleSample() =>
        Timers.StartSingleTimer(nameof(TakeSample), new TakeSample(), NodeMetricHistory.UntilNext(Now));

    private NodeSample Sample()
    {
        var at = Stopwatch.GetTimestamp();
        var cpuTime = Environment.CpuUsage.TotalTime;
        var sample = new NodeSample
        {
            EndMillis = NodeMetricHistory.EndAt(Now),
            Millis = (uint)Math.Max(1, Stopwatch.GetElapsedTime(_sampledAt, at).TotalMilliseconds),
            UsedBytes = (ulong)_tikv.Disk.Used,
            AvailableBytes = (ulong)_tikv.Disk.Available,
            Leaders = (uint)_tikv.Counters.Leaders,
            CpuMicros = (ulong)(cpuTime - _cpuTime).TotalMicroseconds,
            MemoryBytes = (ulong)Environment.WorkingSet,
        };
        _sampledAt = at;
        _cpuTime = cpuTime;
        _tikv.RequestMonitor.TakeSample(sample);
        return sample;
    }

    /// <returns>Why the level has not changed; empty if it has.</returns>
    private string SetLogLevel(string name)
    {
        LogLevel? wanted = name.ToUpperInvariant() is "DEBUG" or "INFO" or "WARNING" or "ERROR"
            ? Logging.LogLevelFor(name)
            : null;
        if (wanted is not { } level)
            return $"\"{Quoted(name)}\" is not a log level: use debug, info, warning or error";
        if (
            Context.System.Settings.Setup.Get<LogLevelGuard>() is { HasValue: true } guard
            && guard.Value.Validate(level) is { } reason
        )
            return $"the log level of {_tikv.Address} cannot be changed to {NodeReporter.NameOf(level)}: {reason}";
        var before = Context.System.EventStream.LogLevel;
        if (level == before)
            return "";
        // The message is logged while the more verbose of the two levels is in effect.
        if (level > before)
            _log.LogLevelChanged(NodeReporter.NameOf(level));
        Context.System.EventStream.SetLogLevel(level);
        if (level < before)
            _log.LogLevelChanged(NodeReporter.NameOf(level));
        _records.ChosenLogLevel = level;
        _records.Events.Record(
            NodeEvent.Types.Kind.Action,
            $"The log level of {_tikv.Address} was set to {NodeReporter.NameOf(level)}"
        );
        return "";
    }

    private void Forward(string address, string level)
    {
        if (!ClusterAdministration.State(_cluster).Members.Any(m => m.Address == address && !m.Unreachable))
        {
            Sender.Tell(
                new SetLogLevelResponse { Error = $"{Quoted(address)} is not a reachable member of the cluster" }
            );
            return;
        }

        Context
            .System.ActorAt(address, NodePaths.MonitorName)
            .Ask<SetLogLevelResponse>(new SetLogLevelRequest { Level = Quoted(level) }, _timeout)
            .PipeTo(Sender, failure: _ => new SetLogLevelResponse
            {
                Error = $"{address} does not respond, so its log level may not have changed",
            });
    }

    /// <summary>Truncates a string from a request, so that a message that quotes it can be sent.</summary>
    private static string Quoted(string text) => ReportTrimmer.Shorten(text, 300);
}
