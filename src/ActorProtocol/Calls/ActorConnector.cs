using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using Akka.Actor;
using Akka.Event;
using Akka.Remote;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.ActorProtocol.Calls;

/// <summary>Opens a client's connections to nodes, in an actor system that has the protocol's serializer.</summary>
/// <param name="getSystem">Returns the system for each new connection. It may block, and may throw.</param>
internal sealed class ActorConnector(Func<ActorSystem> getSystem) : ICallCarrier
{
    /// <summary>The name of the actor below <c>/user/tikv</c> that accepts connections.</summary>
    public const string EndpointName = "calls";

    /// <summary>How long a node may ignore requests for a connection before Akka's association is replaced.</summary>
    private static readonly TimeSpan _maxSilence = TimeSpan.FromSeconds(10);

    private readonly ConcurrentDictionary<Address, long> _silentSince = new();
    private readonly ConcurrentDictionary<CallConnection, bool> _connections = new();
    private volatile Address? _ownAddress;

    public string ConnectionAdvice =>
        "are these the actor ports of running nodes of this release, with each host spelled as its node spells it? "
        + "If they use TLS, the client needs Tls options with a node's certificate."
        + (_ownAddress is { } own ? $" The nodes must also reach this client at {own.Host}:{own.Port}" : "");

    public HttpMessageHandler Connect(string address, TimeSpan timeout) =>
        new ActorCallHandler(() => OpenAsync(address, timeout));

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    /// <summary>Closes the open connections. Later calls open new ones.</summary>
    public void CloseAll(string reason)
    {
        foreach (var connection in _connections.Keys)
            connection.Close(reason);
    }

    private async Task<CallConnection> OpenAsync(string address, TimeSpan timeout)
    {
        var system = (ExtendedActorSystem)getSystem();
        _ownAddress = system.Provider.DefaultAddress;
        var path = ActorPath.Parse(
            $"{_ownAddress.Protocol}://{TikvActorProtocol.NodeSystemName}@{address}/user/tikv/{EndpointName}"
        );
        var client = new ClientEnd(path);
        try
        {
            system.SystemActorOf(Props.Create(() => new ClientActor(client)));
        }
        catch (InvalidOperationException)
        {
            // This is how Akka refuses new actors once the system has started to stop.
            throw new IOException($"the actor system {system.Name} has terminated");
        }

        _ = TrackAsync(client.Connection);
        Task outcome = Task.WhenAny(client.Accepted.Task, client.Connection.Closed).WaitAsync(timeout);
        await outcome.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (outcome.IsCompletedSuccessfully)
        {
            _silentSince.TryRemove(path.Address, out _);
        }
        else
        {
            client.Connection.Close(
                string.Create(CultureInfo.InvariantCulture, $"no connection within {timeout.TotalSeconds:0.###} s")
            );
            ResetIfSilent(system, path.Address);
        }

        return client.Connection.Closed.IsCompleted
            ? throw await client.Connection.Closed.ConfigureAwait(false)
            : client.Connection;
    }

    private async Task TrackAsync(CallConnection connection)
    {
        _connections[connection] = true;
        await connection.Closed.ConfigureAwait(false);
        _connections.TryRemove(connection, out _);
    }

    /// <summary>
    /// Makes Akka.Remote connect again. By default it keeps a dead TCP connection for two minutes, and it never repairs
    /// a passive one that the node doesn't read (docs/internals/adr/0008-akka-net.md). Nodes have neither problem.
    /// </summary>
    private void ResetIfSilent(ExtendedActorSystem system, Address node)
    {
        var since = _silentSince.GetOrAdd(node, Stopwatch.GetTimestamp());
        if (system.Name == node.System || Stopwatch.GetElapsedTime(since) < _maxSilence)
            return;
        // Without a uid, Akka only closes the association.
        if (_silentSince.TryRemove(node, out _))
            ((IRemoteActorRefProvider)system.Provider).Quarantine(node, uid: null);
    }

    /// <summary>A connection that sends nothing until the node has accepted it.</summary>
    private sealed class ClientEnd
    {
        private volatile Action<CallFrame>? _send;

        public ClientEnd(ActorPath endpoint)
        {
            Endpoint = endpoint;
            Connection = new CallConnection(frame => _send?.Invoke(frame));
        }

        public ActorPath Endpoint { get; }

        public CallConnection Connection { get; }

        public TaskCompletionSource Accepted { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public void Address(IActorRef node, IActorRef self) => _send = frame => node.Tell(frame, self);
    }

    private sealed class ClientActor(ClientEnd client) : ConnectionActor(client.Endpoint.Address)
    {
        private readonly ConnectRequest _request = new();

        protected override CallConnection Connection => client.Connection;

        protected override void PreStart()
        {
            base.PreStart();
            Context.System.EventStream.Subscribe(Self, typeof(DeadLetter));
            ((ExtendedActorSystem)Context.System).Provider.ResolveActorRef($"{client.Endpoint}").Tell(_request);
        }

        protected override void OnReceive(object message)
        {
            switch (message)
            {
                case CallFrame when !client.Accepted.Task.IsCompleted:
                    Context.System.EventStream.Unsubscribe(Self, typeof(DeadLetter));
                    client.Address(Sender, Self);
                    base.OnReceive(message);
                    ScheduleTick();
                    client.Accepted.SetResult();
                    break;
                case DeadLetter lost:
                    if (ReferenceEquals(lost.Message, _request))
                        Connection.Break(new IOException("the last attempt to connect has failed"));
                    break;
                default:
                    base.OnReceive(message);
                    break;
            }
        }
    }
}
