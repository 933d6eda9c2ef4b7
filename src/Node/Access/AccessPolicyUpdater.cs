using Akka.Actor;
using Akka.Event;
using TiKvActors.ActorProtocol.Tls;
using TiKvActors.Actors.Nodes;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Node.Access;

/// <summary>
/// <c>/user/tikv/access</c>: keeps the node's policy up to date. The node that makes a change sends it here, and this
/// actor also polls PD regularly. It never goes back to an older policy. If PD has lost its state, this actor restores
/// the policy there.
/// </summary>
internal sealed class AccessPolicyUpdater(NodeAccessControl access) : UntypedActor, IWithTimers
{
    public const string Name = "access";

    private static readonly TimeSpan _pollInterval = TimeSpan.FromSeconds(2);

    /// <summary>The interval until PD has answered once.</summary>
    private static readonly TimeSpan _firstPollInterval = TimeSpan.FromMilliseconds(500);

    private static readonly TimeSpan _warningInterval = TimeSpan.FromHours(1);

    private readonly ActorSelection _pd = Context.ActorSelection("/user/tikv/pd");
    private bool _hasResponse;
    private List<string> _loggedWarnings = [];

    private enum Signal
    {
        Poll,
        RepeatWarnings,
    }

    public ITimerScheduler Timers { get; set; } = null!;

    private AccessPolicy Known => access.Rules.Policy;

    public static Props Props(NodeAccessControl access) =>
        Akka.Actor.Props.Create(() => new AccessPolicyUpdater(access));

    protected override void PreStart()
    {
        Timers.StartPeriodicTimer(Signal.Poll, Signal.Poll, TimeSpan.Zero, _firstPollInterval);
        Timers.StartPeriodicTimer(Signal.RepeatWarnings, Signal.RepeatWarnings, _warningInterval);
    }

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case Signal.Poll:
                CheckCertificates();
                access.EndStreamsIfStale();
                Tikv.Get(Context.System).AccessWarnings = access.Warnings;
                var request = new GetAccessRequest { Header = new RequestHeader() };
                if (_hasResponse)
                    request.KnownVersion = Known.Version;
                _pd.Tell(request, Self);
                break;
            case GetAccessResponse { Header.Error: null } response when IsOwnCluster(response.Header.ClusterId):
                OnResponse(response);
                break;
            case TsoResponse { Header.Error: null }:
                access.Confirm();
                _ = access.SaveAsync();
                break;
            case GetAccessResponse or TsoResponse:
                break;
            case AccessPolicy policy:
                if (IsOwnCluster(policy.ClusterId) && !IsOlder(policy))
                    Learn(policy);
                access.SaveAsync().PipeTo(Sender, success: version => new AccessPolicy { Version = version });
                break;
            case Signal.RepeatWarnings:
                _loggedWarnings = [];
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    /// <summary>Logs new warnings. This also makes a node without connections read its files.</summary>
    private void CheckCertificates()
    {
        var warnings = Tikv.Get(Context.System).CertificateWarnings.ToList();
        foreach (var warning in warnings.Except(_loggedWarnings))
            Logging.GetLogger(Context.System, Name).CertificateExpires(warning);
        _loggedWarnings = warnings;
    }

    private void OnResponse(GetAccessResponse response)
    {
        if (!_hasResponse)
            Timers.StartPeriodicTimer(Signal.Poll, Signal.Poll, _pollInterval);
        _hasResponse = true;
        access.LearnSizes(response.Sizes);
        if (response.Policy is { } older && IsOlder(older))
            _pd.Tell(
                new RestoreAccessRequest
                {
                    Header = new RequestHeader { ClusterId = older.ClusterId },
                    Policy = Known,
                },
                Self
            );
        else if (response.Policy is { } policy)
            Learn(policy);
        // A partitioned PD may still answer from its memory, but it issues no timestamps.
        if (Known.IsEnabled)
            _pd.Tell(
                new TsoRequest
                {
                    Header = new RequestHeader { ClusterId = Known.ClusterId },
                    Count = 1,
                },
                Self
            );
        else
            access.Confirm();
        // This also retries a write that has failed.
        _ = access.SaveAsync();
    }

    private void Learn(AccessPolicy policy)
    {
        access.Learn(policy);
        ActorTls.Of(Context.System.Settings)?.RequiresServerAuth = policy.RequiresServerAuth;
    }

    private bool IsOlder(AccessPolicy policy) => policy.ClusterId == Known.ClusterId && policy.Version < Known.Version;

    /// <summary>A node with a wrong join list must not forget the policy that protects its data.</summary>
    private static bool IsOwnCluster(ulong clusterId) =>
        Tikv.Get(Context.System).Engines?.Ident is not { } store || store.ClusterId == clusterId;
}
