using System.Net.Sockets;
using System.Reflection;
using Akka.Actor;
using Akka.Configuration;
using Akka.Remote.Transport;
using DotNetty.Transport.Channels;
using TiKvActors.ActorProtocol.Workarounds;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Workarounds;

/// <summary>
/// An adapter for Akka.Remote's TCP transport that closes incoming connections when file descriptors are short
/// (<see cref="FileDescriptors"/>). Akka has no such limit, and tells adapters of a connection only later, on another
/// thread. So this one reaches the listening channel by reflection, and checks each connection before the next is
/// accepted. As the only adapter that gets the transport itself, it also installs <see cref="GuardedTransport"/>. It
/// can be removed with that, when Akka.Remote can refuse a connection as it accepts it.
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

        return new GuardedTransport(wrappedTransport, LogRefusal) { Admission = new Acceptor() };

        void LogRefusal(string address, string reason) =>
            DynamicLevelLog.Of(system, typeof(ActorTlsHandshake)).CertificateRefused(address, reason);
    }

    /// <summary>Handles what the listening channel reads: the channels of new connections.</summary>
    private sealed class Acceptor : ChannelHandlerAdapter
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
