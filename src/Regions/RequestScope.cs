using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using Error = TiKvActors.Protocol.Errorpb.Error;

namespace TiKvActors.Regions;

/// <summary>
/// The properties of a request that do not depend on its content: where the response goes, and how large it may be.
/// </summary>
/// <param name="MaxResponseBytes">The maximum size of the response that the caller accepts.</param>
internal sealed record RequestScope(
    IResponder Responder,
    APIVersion Mode,
    int MaxResponseBytes,
    IRegionEventListener Events
)
{
    /// <summary>
    /// The limit for callers that do not set one. It fits Akka's default frame size of 128,000 bytes.
    /// </summary>
    public const int DefaultMaxResponseBytes = 100_000;

    /// <summary>The estimated size of a pair in a response, in addition to its key and value.</summary>
    public const int PairOverheadBytes = 16;

    /// <summary>The memory of the objects that hold a key in a list, in addition to its bytes.</summary>
    public const int KeyObjectBytes = 72;

    /// <summary>A response may use this much memory without reserving it, so small reads are never refused.</summary>
    public const int UnreservedBytes = 4 << 10;

    /// <summary>The memory of the objects that hold a row, in addition to its key and value.</summary>
    private const int RowObjectBytes = 192;

    private const int MaxReservationStepBytes = 64 << 10;

    private static readonly TimeSpan _memoryBackoff = TimeSpan.FromMilliseconds(100);

    private long _usedBytes;
    private long _allowedBytes = UnreservedBytes;
    private Error? _refusal;

    /// <summary>The most memory that the node ever gives one response.</summary>
    public long MaxMemoryBytes { get; init; } = long.MaxValue;

    /// <summary>The size and the number of rows of the response; 0 until it is sent.</summary>
    public (int Bytes, int Rows) Sent { get; private set; }

    /// <summary>Reserves memory for one more row in the response of a read.</summary>
    /// <returns>
    /// False if the node has no memory to spare. The read should then stop and respond: <see cref="Respond"/> sends
    /// a region error in place of the incomplete response.
    /// </returns>
    public bool TryReserveRow(int bytes)
    {
        _usedBytes += bytes + RowObjectBytes;
        if (_usedBytes > _allowedBytes)
            _refusal ??= Reserve();
        return _refusal is null;
    }

    /// <summary>Makes the memory of the rows so far available to a response that is built anew.</summary>
    public void DiscardRows() => _usedBytes = 0;

    private Error? Reserve()
    {
        if (_usedBytes > MaxMemoryBytes)
            return RegionErrors.ResponseTooLarge(
                $"it needs more than {MaxMemoryBytes >> 20} MiB (60% of tikv.gateway.max-responses-size): "
                    + "request fewer rows at a time, or give the node more memory"
            );
        var more = Math.Max(_usedBytes - _allowedBytes, Math.Min(_allowedBytes, MaxReservationStepBytes));
        _allowedBytes += more;
        return Responder.TryReserve(more)
            ? null
            : RegionErrors.ServerIsBusy(
                "other responses use this node's memory (tikv.gateway.max-responses-size)",
                _memoryBackoff
            );
    }

    /// <summary>
    /// Sends the response. If it is too large for the caller, an error that says so is sent instead, because Akka's
    /// remoting would drop the response.
    /// </summary>
    public void Respond(IMessage response)
    {
        var bytes = response.CalculateSize();
        // A successful swap must not be refused. Its previous value was in its request, which has paid for it.
        if (response is RawGetResponse or GetResponse or RawCASResponse { Succeed: false })
        {
            DiscardRows();
            TryReserveRow(bytes);
        }

        if (_refusal is not null)
        {
            var refusal = (IRegionResponse)response.Descriptor.Parser.ParseFrom(ByteString.Empty);
            refusal.RegionError = _refusal;
            Responder.Respond(refusal);
            return;
        }

        if (bytes - PairOverheadBytes <= MaxResponseBytes)
        {
            Sent = (bytes, response is IPairsResponse pairs ? pairs.Rows.Count : 1);
            Responder.Respond(response);
            return;
        }

        Events.ResponseTooLarge(response.Descriptor.Name, bytes, MaxResponseBytes);
        var reason =
            $"the response has {bytes} bytes, but the caller accepts only {MaxResponseBytes}: "
            + "raise max_response_bytes (and the caller's frame size), or request less data";
        Responder.Respond(
            response switch
            {
                RawCASResponse cas => new RawCASResponse { Succeed = cas.Succeed, Error = reason },
                IRegionResponse => ((IRegionResponse)response.Descriptor.Parser.ParseFrom(ByteString.Empty)).WithError(
                    reason
                ),
                _ => response,
            }
        );
    }

    /// <summary>
    /// Creates the response to an invalid request. The error is in the field that this kind of response has for it.
    /// </summary>
    public IMessage Fail(IMessage request, string reason) => ResponseTypeLookup.ResponseTo(request).WithError(reason);

    /// <summary>Creates the response to a request that fails as a whole because of one key.</summary>
    public static IMessage Fail(IMessage request, KeyError error) =>
        ResponseTypeLookup.ResponseTo(request).WithError(error);

    /// <summary>Creates the response to a request that its region did not execute.</summary>
    public static IMessage Fail(IMessage request, Error error)
    {
        var response = ResponseTypeLookup.ResponseTo(request);
        response.RegionError = error;
        return response;
    }
}
