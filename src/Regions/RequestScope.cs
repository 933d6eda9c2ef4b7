using Google.Protobuf;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Tikvpb;
using Error = TiKvActors.Protocol.Errorpb.Error;

namespace TiKvActors.Regions;

/// <summary>The properties of a request that do not depend on its content: where the response goes, and how large it may be.</summary>
/// <param name="Mode">The API mode of the cluster.</param>
/// <param name="MaxResponseBytes">The maximum size of the response that the caller accepts.</param>
internal sealed record RequestScope(IResponder Responder, APIVersion Mode, int MaxResponseBytes, IRegionEvents Events)
{
    /// <summary>The limit for callers that do not set one. It fits Akka's default frame size of 128,000 bytes.</summary>
    public const int DefaultMaxResponseBytes = 100_000;

    /// <summary>The estimated size of a pair in a response, in addition to its key and value.</summary>
    public const int PairOverheadBytes = 16;

    /// <summary>The size and the number of rows of the response; 0 until it is sent.</summary>
    public (int Bytes, int Rows) Sent { get; private set; }

    /// <summary>
    /// Sends the response. If it is too large for the caller, an error that says so is sent instead, because Akka's remoting would drop
    /// the response.
    /// </summary>
    public void Respond(IMessage response)
    {
        var bytes = response.CalculateSize();
        if (bytes - PairOverheadBytes <= MaxResponseBytes)
        {
            Sent = (bytes, response is IPairsResponse pairs ? pairs.Rows.Count : 1);
            Responder.Respond(response);
            return;
        }

        Events.ResponseTooLarge(response.Descriptor.Name, bytes, MaxResponseBytes);
        var why = $"the response has {bytes} bytes, but the caller accepts only {MaxResponseBytes}: "
            + "raise max_response_bytes (and the caller's frame size), or request less data";
        Responder.Respond(response switch
        {
            RawCASResponse cas => new RawCASResponse { Succeed = cas.Succeed, Error = why },
            IRegionResponse => WithError((IRegionResponse)response.Descriptor.Parser.ParseFrom(ByteString.Empty), why),
            _ => response,
        });
    }

    /// <summary>Creates the response to an invalid request. The error is in the field that this kind of response has for it.</summary>
    public IMessage Fail(IMessage request, string why) => WithError(TikvResponses.ResponseTo(request), why);

    /// <summary>Creates the response to a request that fails as a whole because of one key.</summary>
    public static IMessage Fail(IMessage request, KeyError error) => WithError(TikvResponses.ResponseTo(request), error);

    /// <summary>Creates the response to a request that its region did not execute.</summary>
    public static IMessage Fail(IMessage request, Error error)
    {
        var response = TikvResponses.ResponseTo(request);
        response.RegionError = error;
        return response;
    }

    private static IRegionResponse WithError(IRegionResponse response, string why)
    {
        switch (response)
        {
            case IErrorTextResponse text:
                text.Error = why;
                return response;
            case IKeyErrorResponse or IKeyErrorsResponse or IPairsResponse:
                return WithError(response, new KeyError { Abort = why });
            default:
                response.RegionError = RegionErrors.Other(why);
                return response;
        }
    }

    private static IRegionResponse WithError(IRegionResponse response, KeyError error)
    {
        if (response is IKeyErrorResponse one)
            one.Error = error;
        else if (response is IKeyErrorsResponse many)
            many.Errors.Add(error);
        // Transactional reads have both fields. Set both, because some clients only look at the pairs.
        if (response is IPairsResponse pairs)
            pairs.Rows.Add(new KvPair { Error = error });
        return response;
    }
}
