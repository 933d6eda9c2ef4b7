using System.Text.RegularExpressions;
using Akka.Event;
using TiKvActors.Actors.Network;

namespace TiKvActors.Actors.Workarounds;

/// <summary>
/// Filters the log of remoting, which reports every lost connection, every failed attempt to connect and all unexpected
/// bytes, some with a stack trace. <see cref="NodeConnections"/> logs once that a node can't be reached, and once that
/// it is reached again. These events differ from others only by their text. The filter can be removed when Akka.Remote
/// can turn them off.
/// </summary>
internal static partial class RemotingLogFilter
{
    /// <summary>The log filter that every node's actor system uses.</summary>
    public static LogFilterSetup WithoutLostConnections { get; } =
        new LogFilterBuilder().ExcludeMessageRegex(LostConnection()).ExcludeMessageRegex(StartOrStop()).Build();

    // Don't filter failed TLS handshakes.
    [GeneratedRegex(
        "Tried to associate with unreachable|; address is now gated|EndpointDisassociatedException|"
            + "Error caught channel(?!.*AuthenticationException)|Keeping it quarantined|Removing receive buffers",
        RegexOptions.Singleline
    )]
    private static partial Regex LostConnection();

    // The caller that starts the node gets a failure to bind as an exception, too. At a shutdown, system actors outlive
    // remoting, and may still send.
    [GeneratedRegex(
        "; shutting down DotNetty transport|Remoting system has been terminated abruptly|"
            + "send remote message but Remoting is not running"
    )]
    private static partial Regex StartOrStop();
}
