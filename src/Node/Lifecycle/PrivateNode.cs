using Akka.Configuration;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Stores;
using TiKvActors.Cluster.Membership;
using TiKvActors.Node.Grpc;
using TiKvActors.Storage.Stores;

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

    /// <summary>Returns whether a data directory names another store or PD member. Needs no lock.</summary>
    /// <exception cref="Storage.CorruptionException"/>
    public static bool HasOtherMembers(string directory)
    {
        var storeId = StoreEngines.PeekIdent(directory)?.StoreId;
        if (StoreEngines.PeekMetaMembership(directory) is not { } own)
            return storeId is not null;
        var hasOtherPd = MemberCache.Peek(directory) is { } latest
            ? MemberTableRules.Present(latest.Table).Any(member => member.Id != own.MemberId)
            : own.Added || own.First.Count > 1;
        return hasOtherPd || StoreAddressFile.Load(directory).Read().Any(store => store.Id != storeId);
    }
}
