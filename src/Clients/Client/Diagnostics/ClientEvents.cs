using System.Diagnostics;

namespace TiKvActors.Client.Diagnostics;

/// <summary>
/// Diagnostic events of the client. It writes them to the <see cref="DiagnosticListener"/> called
/// <see cref="ListenerName"/> while a call is running. Subscribers are called in the execution context of that call,
/// which continues after they return.
/// </summary>
internal static class ClientEvents
{
    public const string ListenerName = "TiKvActors.Client";

    /// <summary>
    /// The client has sent a write and got no response, so the write may have taken effect. If the client sends it
    /// again, it may take effect twice.
    /// </summary>
    public const string ResponseLost = "tikv.client.response-lost";

    internal static readonly DiagnosticListener Listener = new(ListenerName);
}
