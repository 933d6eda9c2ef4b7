using Google.Protobuf;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transport;

/// <summary>Sends requests to nodes and returns their responses. Thread-safe.</summary>
internal interface ITransport : IStoreTransport, IAsyncDisposable
{
    const string PdAdvice = "is PD running there?";

    /// <summary>The queue through which answered callers resume.</summary>
    IContinuationQueue Callers { get; }

    /// <summary>The streams of watches.</summary>
    FeedConnections Feeds { get; }

    /// <summary>Whether the client must keep track of PD's members, because it may outlive all its endpoints.</summary>
    bool DiscoversPd => false;

    /// <summary>Ends the error message if the client cannot connect.</summary>
    string ConnectionAdvice => PdAdvice;

    /// <summary>
    /// Waits for a node that starts with the application. That doesn't count towards a call's timeout.
    /// </summary>
    Task WaitForStartupAsync(CancellationToken cancellation) => Task.CompletedTask;

    /// <summary>Sends a request to PD, or an administrative request to the node itself.</summary>
    /// <param name="address">HOST:PORT of a node's PD port.</param>
    /// <param name="delivery">Shows, after an exception, whether the node may have received the request.</param>
    /// <exception cref="NodeUnreachableException">
    /// The connection failed or broke, or the node refuses the call.
    /// </exception>
    /// <exception cref="OperationCanceledException">The attempt ended first.</exception>
    Task<IMessage> AskAsync(string address, IMessage request, RequestSendState delivery, AttemptCancellation attempt);
}

/// <summary>A node could not be reached, or did not accept a request.</summary>
internal sealed class NodeUnreachableException(string address, string reason, bool isBusy = false)
    : StoreUnreachableException(address, reason, isBusy)
{
    /// <summary>The gRPC status that the server returned; null if there is no connection, or if it broke.</summary>
    public Grpc.Core.StatusCode? Status { get; init; }

    /// <summary>True if the node has understood the request, but lacks something that it needs for it.</summary>
    public bool IsFailedPrecondition => Status == Grpc.Core.StatusCode.FailedPrecondition;

    /// <summary>True if the last attempt to connect succeeded, even if the connection was lost afterwards.</summary>
    public bool WasConnected { get; init; }
}
