using Akka.Actor;
using TiKvActors.ActorProtocol.Tls;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Network;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Membership;

/// <summary>
/// The actor <c>/system/tikv-version</c>, on every member of the cluster. Reports the binary's version to PD, and
/// learns the cluster version from the responses. Tells the system's owner if the program doesn't support that version.
/// </summary>
internal sealed class VersionReporter(ClusterMembership membership) : UntypedActor, IWithTimers
{
    public const string Name = "tikv-version";

    private sealed record Report;

    private sealed record Refused(string Reason);

    private static readonly TimeSpan _interval = TimeSpan.FromSeconds(2);

    private readonly AkkaCluster _cluster = AkkaCluster.Get(Context.System);
    private readonly ClusterVersionGate _version = ClusterVersionGate.Get(Context.System);
    private readonly bool _allowsNewVersion = TikvSettings
        .Section(Context.System.Settings.Config)
        .Switch("internal.cluster.allows-new-version");

    public ITimerScheduler Timers { get; set; } = null!;

    protected override void PreStart()
    {
        Timers.StartPeriodicTimer(nameof(Report), new Report(), _interval);
        _version.Refused.PipeTo(Self, success: reason => new Refused(reason));
    }

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case Report:
                SendReport();
                break;
            case ClusterVersionResponse { Status: { } status } when PdSingleton.IsPdPath(Sender.Path):
                _version.Status = status;
                _version.Learn(status.Version);
                break;
            case ClusterVersionResponse:
                // PD isn't serving yet, or the sender is not PD.
                break;
            case Refused refused:
                membership.Refuse(refused.Reason);
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    /// <summary>
    /// Sends the report to PD's node, because a member without a local tikv node has no proxy for PD.
    /// </summary>
    private void SendReport()
    {
        if (ClusterAdministration.State(_cluster) is not { Pd.Length: > 0 } state)
            return;
        var report = new ReportVersionRequest
        {
            Header = new RequestHeader(),
            Address = state.Self.Address,
            Uid = state.Self.Uid,
            Release = ProgramVersion.Current.Release,
            Newest = _allowsNewVersion ? ProgramVersion.Current.Newest : _version.Current,
            WithNodes = _version.KeepsData,
            MayRunPd = membership.Join.MayRunPd,
        };
        if (ActorTls.CertificateOf(Context.System) is { } own)
            report.ServerAuth = PeerCertificate.HasServerAuth(own);
        Context.ActorSelection(NodePaths.Pd(Context.System, state.Pd)).Tell(report, Self);
    }
}
