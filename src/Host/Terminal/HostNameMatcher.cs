using System.Net;
using System.Net.Sockets;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Terminal;

/// <summary>Recognizes a node whose host the user names differently than the cluster does.</summary>
internal static class HostNameMatcher
{
    /// <summary>Returns the one of these addresses that the user means.</summary>
    /// <param name="what">What has these addresses, for the error.</param>
    /// <exception cref="CommandException">None matches.</exception>
    public static async Task<string> RequireAsync(
        string given,
        IEnumerable<string> addresses,
        string what,
        CancellationToken cancellation
    )
    {
        var known = addresses.Distinct().ToList();
        return known.Find(address => address == NetworkAddress.Normalize(given))
            ?? await FindAsync(given, known, cancellation)
            ?? throw new CommandException(
                ExitCode.NotFound,
                $"{given} is not a {what} of the cluster; the {what}s are {string.Join(", ", known)}"
            );
    }

    /// <summary>
    /// Finds the only address, <c>host:port</c>, that leads to the same machine and port as the given one.
    /// </summary>
    /// <returns>Null if none, or more than one.</returns>
    public static async Task<string?> FindAsync(
        string given,
        IEnumerable<string> addresses,
        CancellationToken cancellation
    )
    {
        var (host, port) = Split(given);
        var machines = await ResolveAsync(host, cancellation);
        var found = new List<string>();
        foreach (var address in addresses.Where(a => machines.Length > 0 && Split(a).Port == port))
        {
            if ((await ResolveAsync(Split(address).Host, cancellation)).Intersect(machines).Any())
                found.Add(address);
        }

        return found is [var only] ? only : null;
    }

    private static (string Host, int Port) Split(string address) => NetworkAddress.Split(address) ?? (address, 0);

    /// <returns>Empty if the name can't be resolved.</returns>
    private static async Task<IPAddress[]> ResolveAsync(string host, CancellationToken cancellation)
    {
        try
        {
            return await Dns.GetHostAddressesAsync(host, cancellation);
        }
        catch (Exception e) when (e is SocketException or ArgumentException)
        {
            return [];
        }
    }
}
