using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Protocol.Routing;

/// <summary>Sends requests to stores and returns their responses. Thread-safe.</summary>
internal interface IStoreTransport
{
    /// <param name="address">HOST:PORT of the store, as returned by PD.</param>
    /// <param name="delivery">Shows, after an exception, whether the store may have received the request.</param>
    /// <param name="attempt">
    /// The attempt, for this request only: callbacks that are registered with its token are not removed, but end with
    /// the token.
    /// </param>
    /// <exception cref="StoreUnreachableException">
    /// The connection failed or broke, or too much waits for it.
    /// </exception>
    /// <exception cref="OperationCanceledException">The attempt ended first.</exception>
    Task<IRegionResponse> SendAsync(
        string address,
        IRegionRequest request,
        RequestSendState delivery,
        AttemptCancellation attempt
    );
}

/// <summary>Sends requests to PD, with retries. Thread-safe.</summary>
internal interface IPdClient
{
    ulong ClusterId { get; }

    /// <param name="build">Creates the request, without its header.</param>
    Task<TResponse> AskAsync<TResponse>(Call call, Func<IPdRequest> build)
        where TResponse : class, IPdResponse;

    /// <returns>The response. Null if PD does not respond at the first attempt, or if it does not serve yet.</returns>
    /// <inheritdoc cref="AskAsync{TResponse}"/>
    Task<TResponse?> AskOnceAsync<TResponse>(Call call, Func<IPdRequest> build)
        where TResponse : class, IPdResponse;
}

/// <summary>
/// Records whether a request was sent. A sender and a caller that gives up may both use it concurrently; the first of
/// them decides. Thread-safe.
/// </summary>
internal sealed class RequestSendState
{
    private const int Waiting = 0;
    private const int Sent = 1;
    private const int NeverSent = 2;

    private int _state;

    /// <summary>Set by the transport if the attempt ends while it is still connecting to the node.</summary>
    public bool LacksConnection { get; set; }

    /// <summary>Set by the transport if the store runs in the caller's process.</summary>
    public bool IsInProcess { get; set; }

    /// <summary>
    /// Called before the request is handed to the network, possibly more than once. Returns false if the caller has
    /// given up.
    /// </summary>
    public bool TryMarkSent() => Interlocked.CompareExchange(ref _state, Sent, Waiting) != NeverSent;

    /// <summary>
    /// Called by a caller that gives up. Returns whether the node may have received the request. If not, it never will.
    /// </summary>
    public bool MayHaveArrived() => Interlocked.CompareExchange(ref _state, NeverSent, Waiting) == Sent;
}

internal class StoreUnreachableException(string address, string reason, bool isBusy = false)
    : Exception($"{address}: {reason}")
{
    /// <summary>The gRPC trailer with which a store reports <see cref="IsUnexecuted"/>.</summary>
    public const string UnexecutedTrailer = "tikv-unexecuted";

    /// <summary>
    /// True if too many requests are already waiting for the store. This says nothing about the network.
    /// </summary>
    public bool IsBusy { get; } = isBusy;

    /// <summary>True if one side does not accept the other's certificate. The store may well be running.</summary>
    public bool IsTlsFailure { get; init; }

    /// <summary>True if the store has refused the call, and says that it has executed none of its requests.</summary>
    public bool IsUnexecuted { get; init; }

    /// <summary>The message without the address.</summary>
    public string Reason { get; } = reason;
}
