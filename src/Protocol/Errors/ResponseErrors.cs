using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol.Errors;

internal static class ResponseErrors
{
    /// <summary>
    /// Puts the reason why a request has failed into the field that this kind of response has for it.
    /// </summary>
    public static IRegionResponse WithError(this IRegionResponse response, string reason)
    {
        switch (response)
        {
            case IErrorTextResponse text:
                text.Error = reason;
                return response;
            case IKeyErrorResponse or IKeyErrorsResponse or IPairsResponse:
                return response.WithError(new KeyError { Abort = reason });
            default:
                response.RegionError = RegionErrors.Other(reason);
                return response;
        }
    }

    /// <summary>Makes a response say that the request is refused, such that no client takes it for a result.</summary>
    public static IRegionResponse WithRefusal(this IRegionResponse response, string reason)
    {
        // Raw scans and batch gets have no field for an error, and client-go treats a pair with an error as an absent
        // key.
        if (response is IPairsResponse and not IKeyErrorResponse)
            response.RegionError = RegionErrors.Other(reason);
        return response.WithError(reason);
    }

    /// <summary>
    /// Makes a response say that the request can never fit. If that takes a region error, it is
    /// <c>raft_entry_too_large</c>, which TiKV's clients don't retry.
    /// </summary>
    public static IRegionResponse WithRequestTooLarge(this IRegionResponse response, string reason)
    {
        if (response.WithRefusal(reason).RegionError is { } error)
            error.RaftEntryTooLarge = new();
        return response;
    }

    /// <summary>Makes a response say that the request has failed as a whole because of one key.</summary>
    public static IRegionResponse WithError(this IRegionResponse response, KeyError error)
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
