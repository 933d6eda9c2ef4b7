namespace TiKvActors.Protocol.Routing;

/// <summary>Carries a client's calls to the actor ports of nodes, in place of HTTP/2. Thread-safe.</summary>
internal interface ICallCarrier : IAsyncDisposable
{
    /// <summary>Ends the error message if the client cannot connect.</summary>
    string ConnectionAdvice { get; }

    /// <summary>Returns a connection. Its first call opens it. If it is lost, the next call opens it again.</summary>
    /// <param name="address">HOST:PORT of a node's actor protocol.</param>
    /// <param name="timeout">How long the node may take to accept the connection.</param>
    HttpMessageHandler Connect(string address, TimeSpan timeout);
}
