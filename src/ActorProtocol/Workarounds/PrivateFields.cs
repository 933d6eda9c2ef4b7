using System.Net.Sockets;
using System.Reflection;
using Akka.Configuration;
using Akka.Remote;
using DotNetty.Transport.Channels;
using DotNetty.Transport.Channels.Sockets;

namespace TiKvActors.ActorProtocol.Workarounds;

/// <summary>
/// The private fields of Akka.Remote and DotNetty that the workarounds use. An application can choose newer versions of
/// these packages, so a node finds all fields when it starts, even those that only TLS or a shutdown needs.
/// </summary>
internal sealed class PrivateFields
{
    private const string TestedAkkaVersion = "1.5.75";
    private const string Transports = "Akka.Remote.Transport.DotNetty";

    private static readonly Lazy<PrivateFields> _loaded = new(() => new PrivateFields());

    private PrivateFields() { }

    /// <exception cref="ConfigurationException">A field is missing, or has another type.</exception>
    public static PrivateFields Load() => _loaded.Value;

    public FieldInfo ServerChannel { get; } = InAkka<IChannel>($"{Transports}.DotNettyTransport", "ServerChannel");

    public FieldInfo ClientEventLoops { get; } =
        InAkka<IEventLoopGroup>($"{Transports}.DotNettyTransport", "_clientEventLoopGroup");

    public FieldInfo TlsHandshake { get; } =
        InAkka<TaskCompletionSource<bool>>($"{Transports}.TcpClientHandler", "_tlsHandshakePromise");

    public FieldInfo ActorRefCaches { get; } =
        InAkka<object>("Akka.Remote.RemoteActorRefProvider", "_actorRefResolveThreadLocalCache");

    public FieldInfo ThreadLocalCache { get; } =
        InAkka<IDisposable>("Akka.Remote.Serialization.ActorRefResolveThreadLocalCache", "_current");

    public FieldInfo Socket { get; } = InDotNetty<Socket>(typeof(AbstractSocketChannel), "Socket");

    public FieldInfo AcceptOperation { get; } =
        InDotNetty<SocketAsyncEventArgs>(typeof(TcpServerSocketChannel), "acceptOperation");

    /// <summary>Reads a field that only reports need, so a node starts without it. Null if it is missing.</summary>
    public static object? ReadOptional(object? owner, string name) =>
        owner?.GetType().GetField(name, BindingFlags.Instance | BindingFlags.NonPublic)?.GetValue(owner);

    internal static FieldInfo InAkka<T>(string type, string name) =>
        Find<T>(typeof(RemoteActorRefProvider).Assembly, type, name);

    private static FieldInfo InDotNetty<T>(Type type, string name) => Find<T>(type.Assembly, type.FullName!, name);

    private static FieldInfo Find<T>(Assembly assembly, string type, string name)
    {
        var field = assembly.GetType(type)?.GetField(name, BindingFlags.Instance | BindingFlags.NonPublic);
        if (field is not null && field.FieldType.IsAssignableTo(typeof(T)))
            return field;
        var library = assembly.GetName();
        throw new ConfigurationException(
            $"this version of TiKvActors doesn't work with {library.Name} {library.Version?.ToString(3)}: "
                + $"the field {type}.{name} is missing or has changed. "
                + $"Upgrade TiKvActors, or use Akka.NET {TestedAkkaVersion} with the DotNetty that it references"
        );
    }
}
