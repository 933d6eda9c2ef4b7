using System.Reflection;
using Akka.Remote.Transport;
using DotNetty.Handlers.Tls;
using DotNetty.Transport.Channels;

namespace TiKvActors.ActorProtocol.Workarounds;

/// <summary>
/// Makes a failed TLS handshake fail only its connection. Akka.Remote terminates the actor system that opened the
/// connection, and has no setting against that. So one node with a wrong certificate, or one that stops during a
/// handshake, would stop all others. This class can be removed when Akka.Remote has such a setting.
/// </summary>
/// <remarks>
/// The transport offers no access to its outgoing channels. So this class replaces the threads that register them, by
/// reflection.
/// </remarks>
internal static class TlsHandshakeGuard
{
    /// <param name="tcp">Akka.Remote's TCP transport, before its first connection.</param>
    /// <param name="opening">Gets each new channel, in the asynchronous flow of the call that opens it.</param>
    public static void ContainFailures(Transport tcp, Action<IChannel> opening)
    {
        if (!tcp.SchemeIdentifier.StartsWith("ssl", StringComparison.Ordinal))
            return;
        var handshake = PrivateFields.Load().TlsHandshake;
        var threads = PrivateFields.Load().ClientEventLoops;
        var replaced = (IEventLoopGroup)threads.GetValue(tcp)!;
        threads.SetValue(
            tcp,
            new MultithreadEventLoopGroup(group => new GuardingLoop(group, handshake, opening), replaced.Items.Count())
        );
        _ = replaced.ShutdownGracefullyAsync();
    }

    private sealed class GuardingLoop(IEventLoopGroup group, FieldInfo handshake, Action<IChannel> opening)
        : SingleThreadEventLoop(group),
            IEventLoop
    {
        Task IEventLoopGroup.RegisterAsync(IChannel channel)
        {
            // The transport then adds its TLS handler before the guard, and its other handlers after it.
            channel.Pipeline.AddLast(new Guard(handshake));
            opening(channel);
            return RegisterAsync(channel);
        }
    }

    /// <summary>
    /// Keeps a failure from the transport's last handler, and fails the handshake that the transport awaits instead.
    /// </summary>
    private sealed class Guard(FieldInfo handshake) : ChannelHandlerAdapter
    {
        public override void UserEventTriggered(IChannelHandlerContext context, object evt)
        {
            if (evt is not TlsHandshakeCompletionEvent { IsSuccessful: false } failure)
            {
                context.FireUserEventTriggered(evt);
                return;
            }

            ((TaskCompletionSource<bool>)handshake.GetValue(context.Channel.Pipeline.Last())!).TrySetException(
                failure.Exception
            );
            _ = context.CloseAsync();
        }
    }
}
