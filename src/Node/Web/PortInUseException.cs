using System.Globalization;

namespace TiKvActors.Node.Web;

/// <summary>Another program listens on a port that this node needs.</summary>
/// <param name="setting">The name of the setting for the port.</param>
/// <param name="remedy">What the message tells the user to change; null for <paramref name="setting"/>.</param>
internal sealed class PortInUseException(string host, int port, string setting, Exception inner, string? remedy = null)
    : IOException(
        $"port {port.ToString(CultureInfo.InvariantCulture)} on {host} is in use: "
            + $"stop the program that listens there, or change {remedy ?? setting}",
        inner
    )
{
    public string Host { get; } = host;

    public int Port { get; } = port;

    public string Setting { get; } = setting;
}
