using System.Globalization;
using System.Net;
using System.Net.Sockets;

namespace TiKvActors.Protocol;

/// <summary>
/// Reads and writes addresses of the form <c>host:port</c>. Nodes compare addresses as text, so every address that a
/// user gives is brought into the form that Akka uses: names in lower case, and IPv6 addresses in their shortest form
/// and in brackets.
/// </summary>
internal static class NetworkAddress
{
    /// <param name="host">
    /// A name, an IP address with or without brackets, or the path of a Unix socket, which stays as it is.
    /// </param>
    public static string NormalizeHost(string host)
    {
        if (ParseIPv6(host) is { } address)
            return $"[{address}]";
        if (Path.IsPathRooted(host))
            return host;
        return host.ToLowerInvariant();
    }

    public static string Join(string host, int port) =>
        string.Create(CultureInfo.InvariantCulture, $"{NormalizeHost(host)}:{port}");

    /// <summary>Splits an address at its last colon, so an IPv6 address needs no brackets.</summary>
    /// <returns>The normalized host, and a port from 1 to 65535; null if the address is malformed.</returns>
    public static (string Host, int Port)? Split(string address)
    {
        var colon = address.LastIndexOf(':');
        var host = address[..Math.Max(colon, 0)];
        return
            host.Length > 0
            && (IsIPv6(host) || !host.AsSpan().ContainsAny(":[]/@ \t"))
            && int.TryParse(address.AsSpan(colon + 1), NumberStyles.None, CultureInfo.InvariantCulture, out var port)
            && port is > 0 and <= IPEndPoint.MaxPort
            ? (NormalizeHost(host), port)
            : null;
    }

    /// <returns>The address as it is if it is malformed.</returns>
    public static string Normalize(string address) =>
        Split(address) is { } parts ? Join(parts.Host, parts.Port) : address;

    /// <summary>Returns whether a host is an IPv6 address, with or without brackets.</summary>
    public static bool IsIPv6(string host) => ParseIPv6(host) is not null;

    private static IPAddress? ParseIPv6(string host)
    {
        // IPAddress would also accept brackets that are followed by a port.
        var bare = host is ['[', .. var inner, ']'] ? inner : host;
        return
            !bare.Contains('[', StringComparison.Ordinal)
            && IPAddress.TryParse(bare, out var address)
            && address.AddressFamily == AddressFamily.InterNetworkV6
            ? address
            : null;
    }
}
