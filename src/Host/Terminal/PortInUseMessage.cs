using System.Globalization;
using System.Net.Sockets;
using TiKvActors.Node.Web;

namespace TiKvActors.Host.Terminal;

internal static class PortInUseMessage
{
    /// <param name="host">The host on which the actor protocol listens.</param>
    /// <returns>
    /// A message if another program listens on one of the node's ports; null if the failure has another cause.
    /// </returns>
    public static string? Describe(Exception e, string host, int port)
    {
        if (e is PortInUseException other)
        {
            host = other.Host;
            port = other.Port;
        }
        for (Exception? cause = e; cause != null; cause = cause.InnerException)
            if (cause is SocketException { SocketErrorCode: SocketError.AddressAlreadyInUse })
                return Of(host, port);
        return null;
    }

    public static string Of(string host, int port) =>
        $"port {port.ToString(CultureInfo.InvariantCulture)} on {host} is in use: "
        + "stop the program that listens there, or choose other ports with --port-offset";
}
