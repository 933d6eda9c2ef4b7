using System.Net.Sockets;
using System.Reflection;
using Akka.Actor;
using Akka.Configuration;
using Akka.Remote.Transport;
using DotNetty.Transport.Channels;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Tls;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Workarounds;

/// <summary>
/// An adapter for Akka.Remote's TCP transport that closes incoming connections when file descriptors are short
/// (<see cref="FileDescriptors"/>). Akka has no such limit, and tells adapters of a connection only later, on another
/// thread. So this one reaches the listening channel by reflection, and checks each connection before the next is
/// accepted. As the only adapter that gets the transport itself, it also installs <see cref="TlsHandshakeGuard"/>,
/// <see cref="ActorTlsHandshake"/> and <see cref="LateConnectionCloser"/>. It can be removed with those three, when
/// Akka.Remote can refuse a connection as it accepts it.
/// </summary>
internal sealed class NodeConnectionLimit : ITransportAdapterProvider
{
    /// <exception cref="ConfigurationException">The transport is not Akka.Remote's TCP transport itself.</exception>
    /// <inheritdoc cref="PrivateFields.Load" path="/exception"/>
    public Transport Create(Transport wrappedTransport, ExtendedActorSystem system)
    {
        if (!PrivateFields.Load().ServerChannel.DeclaringType!.IsInstanceOfType(wrappedTransport))
        {
            throw new ConfigurationException(
                "tikv-connection-limit must be the first of akka.remote.dot-netty.tcp.applied-adapters"
            );
        }

        var limited = new LimitedTransport(wrappedTransport);
        TlsHandshakeGuard.ContainFailures(wrappedTransport, limited.SecureOutgoing);
        return limited;
    }

    private sealed class LimitedTransport : Transport
    {
        private readonly Transport _tcp;
        private readonly FieldInfo _serverChannel = PrivateFields.Load().ServerChannel;
        private readonly Acceptor _acceptor;
        private readonly LateConnectionCloser _late = new();

        /// <summary>
        /// The node that is being connected to. A channel knows only its IP address, but a certificate has its name.
        /// </summary>
        private readonly AsyncLocal<Address> _target = new();

        public LimitedTransport(Transport tcp)
        {
            _tcp = tcp;
            Config = tcp.Config;
            System = tcp.System;
            _acceptor = new Acceptor(channel => Secure(channel, target: null));
        }

        public override string SchemeIdentifier => _tcp.SchemeIdentifier;

        public override long MaximumPayloadBytes => _tcp.MaximumPayloadBytes;

        public override async Task<(Address, TaskCompletionSource<IAssociationEventListener>)> Listen()
        {
            // The channel accepts connections only after remoting has got this result.
            var listening = await _tcp.Listen().ConfigureAwait(false);
            var listener = (IChannel)_serverChannel.GetValue(_tcp)!;
            _late.Follow(listener);
            listener.Pipeline.AddFirst(_acceptor);
            return listening;
        }

        public override bool IsResponsibleFor(Address remote) => _tcp.IsResponsibleFor(remote);

        public override async Task<AssociationHandle> Associate(Address remoteAddress)
        {
            _target.Value = remoteAddress;
            return await _tcp.Associate(remoteAddress).ConfigureAwait(false);
        }

        public override async Task<bool> Shutdown()
        {
            await _late.CloseAsync().ConfigureAwait(false);
            return await _tcp.Shutdown().ConfigureAwait(false);
        }

        public override Task<bool> ManagementCommand(object message) => _tcp.ManagementCommand(message);

        public void SecureOutgoing(IChannel channel) => Secure(channel, _target.Value);

        private void Secure(IChannel channel, Address? target)
        {
            if (ActorTls.Of(System.Settings) is { } tls)
                channel.Pipeline.AddLast(
                    new ActorTlsHandshake(tls, target, DynamicLevelLog.Of(System, typeof(ActorTlsHandshake)))
                );
        }
    }

    /// <summary>Handles what the listening channel reads: the channels of new connections.</summary>
    private sealed class Acceptor(Action<IChannel> accepted) : ChannelHandlerAdapter
    {
        private readonly FieldInfo _socket = PrivateFields.Load().Socket;
        private int _open;

        public override void ChannelRead(IChannelHandlerContext context, object message)
        {
            var socket = (Socket)_socket.GetValue(message)!;
            if (!Admit(socket))
            {
                socket.Dispose();
                return;
            }

            Interlocked.Increment(ref _open);
            _ = CountUntilClosedAsync((IChannel)message);
            accepted((IChannel)message);
            context.FireChannelRead(message);
        }

        private bool Admit(Socket socket)
        {
            // Nodes are refused last, so without this limit a flood on their port would lock out clients and
            // administrators.
            if (Volatile.Read(ref _open) < FileDescriptors.Limit / 8)
                return FileDescriptors.Admit(socket, ConnectionKind.Node);
            FileDescriptors.CountRefusal();
            return false;
        }

        private async Task CountUntilClosedAsync(IChannel channel)
        {
            await channel.CloseCompletion.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            Interlocked.Decrement(ref _open);
        }
    }
}
