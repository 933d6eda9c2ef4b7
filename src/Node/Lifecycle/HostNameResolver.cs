using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using Akka.Configuration;
using TiKvActors.Actors.Configuration;
using TiKvActors.Protocol;

namespace TiKvActors.Node.Lifecycle;

/// <summary>
/// Resolves the host names of a node before its actor system starts. Where containers come and go, a node often starts
/// before its name exists, or while the name still has the address of an earlier container.
/// </summary>
internal static class HostNameResolver
{
    private const string Tcp = "akka.remote.dot-netty.tcp";
    private const string UseIPv6 = $"{Tcp}.dns-use-ipv6";

    private static readonly TimeSpan _retryInterval = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan _reportInterval = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Waits, without a timeout, until each name resolves to an address on which this machine can listen.
    /// </summary>
    /// <param name="hosts">
    /// The hosts on which the node listens. IP addresses, paths of Unix sockets and empty strings are skipped.
    /// </param>
    /// <param name="report">Told what is missing: immediately, and then every five seconds.</param>
    /// <exception cref="ConfigurationException">A host is malformed, so it would never resolve.</exception>
    /// <exception cref="OperationCanceledException">The token was cancelled.</exception>
    public static async Task WaitAsync(
        IEnumerable<string> hosts,
        Action<string> report,
        CancellationToken cancellationToken
    )
    {
        Stopwatch? reported = null;
        foreach (var name in hosts.Where(IsName))
        {
            if (Uri.CheckHostName(name) == UriHostNameType.Unknown)
                throw new ConfigurationException(
                    $"the host \"{name}\" is neither an IP address nor a valid name; it must have no port"
                );
            while (true)
            {
                var addresses = await ResolveAsync(name, cancellationToken).ConfigureAwait(false);
                if (addresses.Any(IsOwn))
                    break;
                if (reported is null || reported.Elapsed >= _reportInterval)
                {
                    report(
                        addresses.Length == 0
                            ? $"this node's name {name} does not resolve yet"
                            : $"this node's name {name} resolves to {addresses[0]}, "
                                + "which is not an address of this machine"
                    );
                    reported = Stopwatch.StartNew();
                }

                await Task.Delay(_retryInterval, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Waits for the names of the actor protocol and of the client ports.</summary>
    internal static Task WaitAsync(Config config, Action<string> report, CancellationToken cancellationToken) =>
        WaitAsync(
            [config.GetString($"{Tcp}.hostname", ""), config.GetString("tikv.grpc.host", "")],
            report,
            cancellationToken
        );

    /// <summary>
    /// Chooses whether the actor protocol resolves names to IPv4 or to IPv6 addresses, unless the configuration does.
    /// Akka can't use both. The first name that has only one kind decides: the node's own, or that of a listed node.
    /// Otherwise the node's own address does.
    /// </summary>
    internal static async Task<Config> WithAddressFamilyAsync(Config config)
    {
        if (config.HasPath(UseIPv6))
            return config;
        string[] own = [config.GetString($"{Tcp}.hostname", ""), config.GetString($"{Tcp}.public-hostname", "")];
        var listed = JoinConfig.Read(config).Addresses.Select(address => NetworkAddress.Split(address)!.Value.Host);
        var usesIPv6 = own.Any(NetworkAddress.IsIPv6);
        foreach (
            var name in own.Concat(listed)
                .Where(host => IsName(host) && Uri.CheckHostName(host) != UriHostNameType.Unknown)
        )
        {
            var addresses = await ResolveAsync(name, CancellationToken.None).ConfigureAwait(false);
            if (addresses.Select(a => a.AddressFamily).Distinct().ToList() is not [var family])
                continue;
            usesIPv6 = family == AddressFamily.InterNetworkV6;
            break;
        }

        return usesIPv6 ? ConfigurationFactory.ParseString($"{UseIPv6} = on").WithFallback(config) : config;
    }

    private static bool IsName(string host) =>
        host.Length > 0
        && !Path.IsPathRooted(host)
        && !NetworkAddress.IsIPv6(host)
        && Uri.CheckHostName(host) != UriHostNameType.IPv4;

    /// <returns>Empty if the name doesn't exist, or no name server responds.</returns>
    private static async Task<IPAddress[]> ResolveAsync(string name, CancellationToken cancellationToken)
    {
        try
        {
            return await Dns.GetHostAddressesAsync(name, cancellationToken).ConfigureAwait(false);
        }
        catch (SocketException)
        {
            return [];
        }
    }

    private static bool IsOwn(IPAddress address)
    {
        try
        {
            using var socket = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            socket.Bind(new IPEndPoint(address, 0));
            return true;
        }
        catch (SocketException e)
            when (e.SocketErrorCode is SocketError.AddressNotAvailable or SocketError.AddressFamilyNotSupported)
        {
            return false;
        }
    }
}
