using System.Collections.Concurrent;
using System.Net.Sockets;
using System.Reflection;
using DotNetty.Transport.Channels;

namespace TiKvActors.ActorProtocol.Workarounds;

/// <summary>
/// Closes the connections that arrive while the transport shuts down. Akka.Remote and DotNetty leave them open until
/// the process exits. The other node then waits 15 s for a handshake, and can't reach this node's next actor system.
/// The split-brain resolver downs both nodes for that. This class can be removed when the transport closes all sockets
/// that it has accepted.
/// </summary>
internal sealed class LateConnectionCloser : ChannelHandlerAdapter
{
    private readonly FieldInfo _acceptOperation = PrivateFields.Load().AcceptOperation;
    private readonly ConcurrentDictionary<IChannel, bool> _open = new();
    private IChannel? _listener;

    /// <summary>Records the connections that a listening channel accepts from now on.</summary>
    public void Follow(IChannel listener)
    {
        _listener = listener;
        listener.Pipeline.AddFirst(this);
    }

    public override void ChannelRead(IChannelHandlerContext context, object message)
    {
        context.FireChannelRead(message);
        _ = KeepUntilClosedAsync((IChannel)message);
    }

    /// <summary>Stops listening, and then closes all incoming connections.</summary>
    public async Task CloseAsync()
    {
        if (_listener is not { Open: true })
            return;
        await _listener.CloseAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        // A closed channel ignores the result of its last accept, which may be there already or still in flight.
        if (_acceptOperation.GetValue(_listener) is SocketAsyncEventArgs accept)
        {
            accept.Completed += (_, _) => accept.AcceptSocket?.Dispose();
            accept.AcceptSocket?.Dispose();
        }

        await Task.WhenAll(_open.Keys.Select(channel => channel.CloseAsync()))
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private async Task KeepUntilClosedAsync(IChannel channel)
    {
        _open[channel] = true;
        await channel.CloseCompletion.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _open.TryRemove(channel, out _);
    }
}
