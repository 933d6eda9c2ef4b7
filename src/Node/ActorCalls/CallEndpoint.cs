using System.Net;
using Akka.Actor;
using Akka.Event;
using TiKvActors.ActorProtocol.Calls;
using TiKvActors.Cluster.Access;
using TiKvActors.Node.Grpc;
using TiKvActors.Protocol;

namespace TiKvActors.Node.ActorCalls;

/// <summary>
/// The endpoint <c>/user/tikv/calls</c>. Starts an actor for each connection of a client that sends actor messages.
/// </summary>
internal sealed class CallEndpoint(ClientServices services) : UntypedActor
{
    private const string Stopping = "the node is stopping";

    private readonly Lazy<ServiceMethods> _methods = new(() => new ServiceMethods(services));

    public static Props Props(ClientServices services) => Akka.Actor.Props.Create(() => new CallEndpoint(services));

    protected override void OnReceive(object message)
    {
        var client = Sender;
        if (message is not ConnectRequest)
            Unhandled(message);
        else if (services.Stopped.IsCancellationRequested)
            client.Tell(new CallFrame { CloseReason = Stopping });
        else
            Context.ActorOf(Akka.Actor.Props.Create(() => new ServingActor(client, services, _methods)));
    }

    private sealed class ServingActor : ConnectionActor
    {
        private readonly CancellationTokenRegistration _onStop;

        public ServingActor(IActorRef client, ClientServices services, Lazy<ServiceMethods> methods)
            : base(client.Path.Address)
        {
            var self = Self;
            var log = Context.GetLogger();
            var caller = CallerOf(client.Path.Address, hasTls: services.Settings.Tls is not null);
            Connection = new CallConnection(
                frame => client.Tell(frame, self),
                (stream, header) => _ = methods.Value.ServeAsync(new ActorCall(stream, header, caller), log)
            );
            _onStop = services.Stopped.Register(() => Connection.Close(Stopping));
        }

        protected override CallConnection Connection { get; }

        protected override void PreStart()
        {
            base.PreStart();
            // The first frame accepts the connection.
            Connection.Tick();
            ScheduleTick();
        }

        protected override void PostStop()
        {
            _onStop.Dispose();
            base.PostStop();
        }

        /// <summary>The actor port accepts only the certificates of nodes.</summary>
        private static Caller CallerOf(Address system, bool hasTls) =>
            new(
                hasTls ? CallerKind.Node : CallerKind.Anonymous,
                system.Host is null ? "" : $"{system.Host}:{system.Port}",
                IPAddress.TryParse(system.Host, out var address) ? address : null
            );
    }
}
