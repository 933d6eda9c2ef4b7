using Akka.Configuration;
using TiKvActors.Actors.Configuration;
using TiKvActors.Node.Grpc;

namespace TiKvActors.Node.Lifecycle;

/// <summary>
/// Decides whether a node is private. Such a node opens no TCP port: its addresses are only names, and clients reach it
/// through a <see cref="PrivateSocket"/>.
/// </summary>
internal static class PrivateNode
{
    /// <summary>The setting that is on if the node was given no address, port, peers or certificate.</summary>
    public const string AllowedPath = "tikv.internal.may-be-private";

    private const string Tcp = "akka.remote.dot-netty.tcp";

    /// <summary>The prefixes of the settings with which a node expects connections.</summary>
    private static readonly string[] _networkSettings =
    [
        $"{Tcp}.hostname",
        $"{Tcp}.port",
        $"{Tcp}.public-",
        "tikv.cluster.join",
        "tikv.grpc.host",
        "tikv.grpc.port",
        "tikv.grpc.pd-port",
        "tikv.grpc.status-port",
        "tikv.grpc.advertised-",
        "tikv.tls.",
    ];

    /// <summary>The settings that replace the TCP transport of Akka.Remote.</summary>
    public static Config Transport { get; } =
        ConfigurationFactory.ParseString(
            $"""
            {Tcp}.transport-class = "{typeof(PortlessTransport).FullName}, TiKvActors.Node"
            {Tcp}.applied-adapters = []
            """
        );

    /// <summary>Returns whether the user's settings have an address, a port, peers or a certificate.</summary>
    public static bool NeedsNetwork(Config given) =>
        ConfigValues
            .Of(given)
            .Where(setting => setting.Value is not ("" or "0" or "[]"))
            .Any(setting => _networkSettings.Any(prefix => setting.Key.StartsWith(prefix, StringComparison.Ordinal)));
}
