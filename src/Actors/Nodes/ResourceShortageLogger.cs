using Akka.Actor;
using Akka.Event;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Workarounds;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Nodes;

/// <summary>
/// <c>/user/tikv/resources</c>: logs that connections are refused, or that the heap is nearly full. It writes one line
/// for each shortage, however many connections and requests are affected.
/// </summary>
internal sealed class ResourceShortageLogger : UntypedActor, IWithTimers
{
    private sealed record Poll;

    private static readonly TimeSpan _interval = TimeSpan.FromSeconds(2);

    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
    private long _refused = FileDescriptors.RefusedConnections;
    private bool _wasRefusing;
    private bool _wasHeapFull;

    public ITimerScheduler Timers { get; set; } = null!;

    protected override void PreStart() => Timers.StartPeriodicTimer("poll", new Poll(), _interval);

    protected override void OnReceive(object message)
    {
        if (message is not Poll)
        {
            Unhandled(message);
            return;
        }

        var refused = FileDescriptors.RefusedConnections;
        if (refused > _refused && !_wasRefusing)
            _log.ConnectionsRefused(FileDescriptors.Limit);
        _wasRefusing = refused > _refused;
        _refused = refused;

        var isHeapFull = HeapMonitor.OfProcess.IsNearlyFull();
        if (isHeapFull && !_wasHeapFull)
            _log.HeapNearlyFull(HeapMonitor.OfProcess.Description);
        _wasHeapFull = isHeapFull;
    }
}
