using Akka.Actor;
using Akka.Event;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Identity;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Nodes;

/// <summary>
/// The actor <c>/user/tikv/version</c>. Records a higher cluster version in the directory, and only then turns its
/// features on. So no program opens a directory whose contents it doesn't understand. Waits for disk I/O, so it runs on
/// the dispatcher for slow work.
/// </summary>
internal sealed class VersionRecorder(StoreEngines engines) : UntypedActor
{
    private readonly ClusterVersionGate _version = ClusterVersionGate.Get(Context.System);
    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);

    public static Props Props(StoreEngines engines) =>
        Akka.Actor.Props.Create(() => new VersionRecorder(engines)).WithDispatcher("tikv.internal.dispatchers.slow");

    protected override void PreStart() => Context.System.EventStream.Subscribe(Self, typeof(ClusterVersionGate.Heard));

    protected override void PostStop() => Context.System.EventStream.Unsubscribe(Self);

    protected override void OnReceive(object message)
    {
        if (message is not ClusterVersionGate.Heard { Version: var version })
        {
            Unhandled(message);
        }
        else if (version > _version.Current)
        {
            engines.RaiseClusterVersion(version);
            _version.Raise(version);
            _log.VersionRecorded(engines.Directory, version);
        }
    }
}
