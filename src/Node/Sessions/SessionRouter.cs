using Akka.Actor;
using Akka.Cluster.Sharding;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Network;
using TiKvActors.Protocol;
using AkkaCluster = Akka.Cluster.Cluster;
using Kind = TiKvActors.Protocol.TxnSessionError.Types.Kind;

namespace TiKvActors.Node.Sessions;

/// <summary>
/// The endpoint <c>/user/tikv/txn</c>. Gives new sessions their names, and forwards requests to the nodes on which the
/// sessions run. A session is its child, unless it has a placement key, this node is leaving, or the cluster has older
/// nodes, which can route only to shards. It answers requests about outcomes itself, because they need no session.
/// </summary>
/// <param name="region">The shard region of the sessions.</param>
internal sealed class SessionRouter(SessionHost host, IActorRef region) : UntypedActor
{
    /// <summary>The maximum number of concurrent lookups of transaction outcomes and placement keys.</summary>
    private const int MaxLookups = 1000;

    private sealed record Answered(IActorRef Caller, object Response);

    /// <param name="Begin">The request, with the name of the new session.</param>
    private sealed record Placed(IActorRef Caller, TxnBeginRequest Begin);

    private readonly AkkaCluster _cluster = AkkaCluster.Get(Context.System);
    private readonly ClusterVersionGate _version = ClusterVersionGate.Get(Context.System);
    private readonly string _address = AkkaCluster.Get(Context.System).SelfAddress.HostAndPort();
    private readonly Dictionary<string, IActorRef> _sessions = [];
    private readonly Dictionary<IActorRef, string> _names = [];
    private int _lookups;

    public static Props Props(SessionHost host, IActorRef region) =>
        Akka.Actor.Props.Create(() => new SessionRouter(host, region));

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case TxnBeginRequest begin:
                Begin(begin.Clone());
                break;
            case ITxnSessionRequest request when _sessions.TryGetValue(request.Session, out var session):
                session.Forward(request);
                break;
            case ITxnSessionRequest request when SessionIds.NodeOf(request.Session) is { } node:
                ForwardTo(node, request);
                break;
            case Passivate passivate when _names.Remove(Sender, out var name):
                _sessions.Remove(name);
                Sender.Tell(passivate.StopMessage);
                break;
            case ITxnSessionRequest request when SessionIds.ShardOf(request.Session) is null:
                Refuse(
                    request,
                    $"\"{request.Session}\" is not the name of a session: "
                        + "use the name in the response to TxnBeginRequest"
                );
                break;
            case ITxnSessionRequest:
                region.Forward(message);
                break;
            case TxnOutcomeRequest when _lookups >= MaxLookups:
                Sender.Tell(new TxnOutcomeResponse { Error = Busy });
                break;
            case TxnOutcomeRequest outcome:
                _lookups++;
                FindOutcome(outcome, Sender);
                break;
            case Answered answered:
                _lookups--;
                answered.Caller.Tell(answered.Response);
                break;
            case Placed placed:
                _lookups--;
                region.Tell(placed.Begin, placed.Caller);
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private static TxnSessionError Busy =>
        SessionErrors.Of(
            Kind.ServerIsBusy,
            "this node is already looking up too many transactions and keys: try again later"
        );

    private void Begin(TxnBeginRequest begin)
    {
        if (begin.Id.Length == 0)
            begin.Id = Guid.NewGuid().ToString("n");
        begin.PassedOn = 0;
        if (begin.Id.Length > SessionIds.MaxIdLength)
            Refuse(
                begin,
                $"the id of the session has {begin.Id.Length} characters, the limit is {SessionIds.MaxIdLength}"
            );
        else if (begin.PlacementKey.IsEmpty && _version.Current >= ClusterVersions.Fourth && MayBeginHere(begin))
            BeginHere(begin);
        else if (begin.PlacementKey.IsEmpty || host.IsLeaving)
        {
            begin.Session = SessionIds.OnAnyNode(begin.Id);
            region.Forward(begin);
        }
        else if (_lookups >= MaxLookups)
            Sender.Tell(new TxnBeginResponse { Error = Busy });
        else
        {
            _lookups++;
            var caller = Sender;
            PlaceAsync(begin)
                .PipeTo(
                    Self,
                    success: placed => new Placed(caller, placed),
                    failure: e => new Answered(caller, new TxnBeginResponse { Error = SessionErrors.Of(e) })
                );
        }
    }

    private bool MayBeginHere(TxnBeginRequest begin) =>
        !host.IsLeaving || _sessions.ContainsKey(SessionIds.OnNode(_address, begin.Id));

    private void BeginHere(TxnBeginRequest begin)
    {
        begin.Session = SessionIds.OnNode(_address, begin.Id);
        if (!_sessions.TryGetValue(begin.Session, out var session))
        {
            session = Context.ActorOf(TxnSessionActor.Props(host, begin.Session));
            _sessions.Add(begin.Session, session);
            _names.Add(session, begin.Session);
        }

        session.Forward(begin);
    }

    private void ForwardTo(string node, ITxnSessionRequest request)
    {
        if (node != _address && _cluster.State.Members.Any(member => member.Address.HostAndPort() == node))
        {
            Context.System.ActorAt(node, Self.Path.Name).Tell(request, Sender);
            return;
        }

        var response = request.NewResponse();
        response.Session = request.Session;
        if (request is not TxnRollbackRequest)
            response.Error = SessionErrors.Unknown(request);
        Sender.Tell(response);
    }

    private async Task<TxnBeginRequest> PlaceAsync(TxnBeginRequest begin)
    {
        var start = await host.GetTransactions().FindRegionStartAsync(begin.PlacementKey.Memory).ConfigureAwait(false);
        begin.Session = SessionIds.Near(start.Span, begin.Id);
        return begin;
    }

    private void FindOutcome(TxnOutcomeRequest asked, IActorRef caller)
    {
        FindAsync()
            .PipeTo(
                Self,
                success: committed => new Answered(caller, new TxnOutcomeResponse { CommitTimestamp = committed ?? 0 }),
                failure: e => new Answered(caller, new TxnOutcomeResponse { Error = SessionErrors.Of(e) })
            );

        async Task<ulong?> FindAsync()
        {
            var client = host.GetTransactions();
            return await client.FindOutcomeAsync(asked.StartTimestamp, asked.PrimaryKey.Memory).ConfigureAwait(false);
        }
    }

    private void Refuse(ITxnSessionRequest request, string reason)
    {
        var response = request.NewResponse();
        response.Error = SessionErrors.Of(Kind.Invalid, reason);
        Sender.Tell(response);
    }
}
