using Akka.Actor;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Actors.Placement;

/// <summary>
/// Polls its parent, PD, for the state of stores, regions, safe points and backups, for <see cref="PdMetrics"/>. So
/// PD's work doesn't depend on how often the metrics are read. PD checks the regions in slices, and issues timestamps
/// in between.
/// </summary>
internal sealed class PdMetricsPoller(ulong clusterId, PdMetrics metrics) : UntypedActor, IWithTimers
{
    private sealed record Poll;

    private static readonly TimeSpan _interval = TimeSpan.FromSeconds(10);

    /// <summary>The interval while the cluster waits for its first stores.</summary>
    private static readonly TimeSpan _bootstrapInterval = TimeSpan.FromSeconds(1);

    public ITimerScheduler Timers { get; set; } = null!;

    public static Props Props(ulong clusterId, PdMetrics metrics) =>
        Akka.Actor.Props.Create(() => new PdMetricsPoller(clusterId, metrics));

    protected override void PreStart() => Self.Tell(new Poll());

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case Poll:
                var header = new RequestHeader { ClusterId = clusterId };
                Context.Parent.Tell(new GetStoreStatusRequest { Header = header });
                Context.Parent.Tell(new GetGCStateRequest { Header = header });
                Context.Parent.Tell(new ListBackupSchedulesRequest { Header = header });
                Context.Parent.Tell(new ListLogBackupsRequest { Header = header });
                Context.Parent.Tell(new CheckRegionsRequest { Header = header });
                Timers.StartSingleTimer(nameof(Poll), new Poll(), _interval);
                break;
            case IPdResponse { Header.Error: not null }:
                Timers.StartSingleTimer(nameof(Poll), new Poll(), _bootstrapInterval);
                break;
            case IPdResponse response:
                metrics.Update(response);
                break;
            default:
                Unhandled(message);
                break;
        }
    }
}
