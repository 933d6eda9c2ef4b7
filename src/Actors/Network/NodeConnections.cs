using Akka.Actor;
using Akka.Event;
using Akka.Remote;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Regions;

namespace TiKvActors.Actors.Network;

/// <summary>Tracks the connections of an actor system to other nodes. Thread-safe.</summary>
internal sealed class NodeConnections : IExtension
{
    /// <param name="Loss">
    /// Cancelled when the connection is lost. Null while remoting drops all messages to the node.
    /// </param>
    /// <param name="OpensAt">When remoting tries to connect again.</param>
    private sealed record State(CancellationTokenSource? Loss, TimeSpan OpensAt);

    private readonly Lock _lock = new();
    private readonly Dictionary<string, State> _nodes = [];
    private readonly MonotonicClock _clock = new(TimeProvider.System);
    private readonly TimeSpan _gate;

    private NodeConnections(ExtendedActorSystem system)
    {
        _gate = system.Settings.Config.GetTimeSpan("akka.remote.retry-gate-closed-for", TimeSpan.Zero);
        system.SystemActorOf(Props.Create(() => new Watcher(this)), "tikv-connections");
    }

    public static NodeConnections Get(ActorSystem system) => system.WithExtension<NodeConnections, Provider>();

    /// <param name="address">
    /// host:port of a node in the cluster. It is remembered, so don't pass other addresses.
    /// </param>
    /// <returns>
    /// A token that is cancelled when the connection to the node ends or can't be made: messages sent from now on will
    /// not be answered then. Null if the connection has just been lost, so that a message would not arrive.
    /// </returns>
    public CancellationToken? LossOf(string address)
    {
        lock (_lock)
        {
            if (!_nodes.TryGetValue(address, out var state) || (state.Loss is null && state.OpensAt <= _clock.Now))
                _nodes[address] = state = new State(new CancellationTokenSource(), default);
            return state.Loss?.Token;
        }
    }

    private void MarkUnreachable(string address)
    {
        State? lost;
        lock (_lock)
        {
            if (!_nodes.TryGetValue(address, out lost))
                return;
            _nodes[address] = new State(null, _clock.Now + _gate);
        }

        _ = lost.Loss?.CancelAsync();
    }

    private void MarkReachable(string address)
    {
        lock (_lock)
        {
            if (_nodes.TryGetValue(address, out var state) && state.Loss is null)
                _nodes.Remove(address);
        }
    }

    public sealed class Provider : ExtensionIdProvider<NodeConnections>
    {
        public override NodeConnections CreateExtension(ExtendedActorSystem system) => new(system);
    }

    /// <summary>
    /// <c>/system/tikv-connections</c>: logs once that a node can't be reached, and once that it is reached again.
    /// Remoting itself would log every attempt, twice a second (<c>akka.remote.log-remote-lifecycle-events</c>).
    /// </summary>
    private sealed class Watcher(NodeConnections connections) : UntypedActor
    {
        /// <summary>
        /// The limit of remembered addresses, some of which are of clients that never return. Beyond it all are
        /// forgotten, and each may be logged once more.
        /// </summary>
        private const int MaxUnreachable = 1024;

        /// <summary>
        /// One failed attempt is normal when nodes start together, so only the second one in a row is logged.
        /// </summary>
        private const int FailuresToLog = 2;

        private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
        private readonly Dictionary<Address, long> _failures = [];

        protected override void PreStart() => Context.System.EventStream.Subscribe(Self, typeof(AssociationEvent));

        protected override void PostStop() => Context.System.EventStream.Unsubscribe(Self);

        protected override void OnReceive(object message)
        {
            switch (message)
            {
                case AssociatedEvent associated:
                    connections.MarkReachable(associated.RemoteAddress.HostAndPort());
                    if (_failures.Remove(associated.RemoteAddress, out var before) && before >= FailuresToLog)
                        _log.NodeReached(associated.RemoteAddress.HostAndPort());
                    break;
                case DisassociatedEvent ended:
                    connections.MarkUnreachable(ended.RemoteAddress.HostAndPort());
                    break;
                case AssociationErrorEvent { IsInbound: false } error:
                    connections.MarkUnreachable(error.RemoteAddress.HostAndPort());
                    if (_failures.Count == MaxUnreachable)
                        _failures.Clear();
                    var failures = _failures[error.RemoteAddress] =
                        _failures.GetValueOrDefault(error.RemoteAddress) + 1;
                    // During its own shutdown, the node doesn't report others that stop concurrently.
                    if (failures == FailuresToLog && CoordinatedShutdown.Get(Context.System).ShutdownReason is null)
                        _log.NodeUnreachable(error.RemoteAddress.HostAndPort(), error.Cause.GetBaseException().Message);
                    break;
            }
        }
    }
}
