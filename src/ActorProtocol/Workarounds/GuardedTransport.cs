using System.Reflection;
using Akka.Actor;
using Akka.Remote.Transport;
using DotNetty.Transport.Channels;
using TiKvActors.ActorProtocol.Tls;

namespace TiKvActors.ActorProtocol.Workarounds;

/// <summary>
/// Akka.Remote's TCP transport with <see cref="TlsHandshakeGuard"/>, <see cref="ActorTlsHandshake"/> and
/// <see cref="LateConnectionCloser"/>. It can be removed with those three.
/// </summary>
internal sealed class GuardedTransport : Transport
{
    private readonly Transport _tcp;
    private readonly Action<string, string> _reportRefusal;
    private readonly FieldInfo _serverChannel = PrivateFields.Load().ServerChannel;
    private readonly LateConnectionCloser _late = new();

    /// <summary>
    /// The node that is being connected to. A channel knows only its IP address, but a certificate has its name.
    /// </summary>
    private readonly AsyncLocal<Address> _target = new();

    /// <inheritdoc cref="ActorTlsHandshake" path="/param[@name='reportRefusal']"/>
    public GuardedTransport(Transport tcp, Action<string, string> reportRefusal)
    {
        _tcp = tcp;
        _reportRefusal = reportRefusal;
        Config = tcp.Config;
        System = tcp.System;
        TlsHandshakeGuard.ContainFailures(tcp, channel => Secure(channel, _target.Value));
    }

    /// <summary>Reads the channels of new connections first, and passes on those that it admits.</summary>
    public IChannelHandler? Admission { get; init; }

    public override string SchemeIdentifier => _tcp.SchemeIdentifier;

    public override long MaximumPayloadBytes => _tcp.MaximumPayloadBytes;

    public override async Task<(Address, TaskCompletionSource<IAssociationEventListener>)> Listen()
    {
        // The channel accepts connections only after remoting has got this result.
        var listening = await _tcp.Listen().ConfigureAwait(false);
        var listener = (IChannel)_serverChannel.GetValue(_tcp)!;
        _late.Follow(listener);
        listener.Pipeline.AddFirst(new Acceptor(this));
        if (Admission is not null)
            listener.Pipeline.AddFirst(Admission);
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

    private void Secure(IChannel channel, Address? target)
    {
        if (ActorTls.Of(System.Settings) is { } tls)
            channel.Pipeline.AddLast(new ActorTlsHandshake(tls, target, _reportRefusal));
    }

    private sealed class Acceptor(GuardedTransport transport) : ChannelHandlerAdapter
    {
        public override void ChannelRead(IChannelHandlerContext context, object message)
        {
            transport.Secure((IChannel)message, target: null);
            context.FireChannelRead(message);
        }
    }
}
