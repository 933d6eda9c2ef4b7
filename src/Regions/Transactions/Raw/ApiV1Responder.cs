using Google.Protobuf;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Regions.Transactions.Raw;

/// <summary>Translates the response to one of the <see cref="ApiV1Requests"/> back for its client.</summary>
internal sealed class ApiV1Responder(IResponder inner, bool isWrite) : IResponder
{
    private static readonly RawKeySpace _keys = new(APIVersion.V2, KeyspaceId.Default);

    public bool IsCanceled => inner.IsCanceled;

    public void Respond(IMessage response)
    {
        var reply = (IRegionResponse)response;
        if (reply.RegionError is { } error)
            TranslateError(reply, error);
        else if (reply is IPairsResponse pairs)
            TranslatePairs(pairs);
        inner.Respond(reply);
    }

    public bool TryReserve(long bytes) => inner.TryReserve(bytes);

    private void TranslateError(IRegionResponse response, Protocol.Errorpb.Error error)
    {
        // Clients retry a request after any region error, but a write may have had an effect. The node has already
        // retried as long as that was safe. A split may be retried, and client-java sees no other error of it.
        if (isWrite && response is not SplitRegionResponse)
        {
            response.RegionError = null!;
            response.WithError(error.Message);
        }
        // The details of other errors are about a region that the client has not asked.
        else if (error is { ServerIsBusy: null, RaftEntryTooLarge: null })
        {
            response.RegionError = RegionErrors.Other(error.Message);
        }
    }

    private static void TranslatePairs(IPairsResponse response)
    {
        // Clients mistake a pair with an error for a row.
        if (response.Rows.FirstOrDefault(pair => pair.Error is { Abort.Length: > 0 }) is { } refused)
        {
            response.Rows.Clear();
            response.RegionError = RegionErrors.Other(refused.Error.Abort);
            return;
        }

        foreach (var pair in response.Rows)
            pair.Key = ApiV1Key(pair.Key);
        if (response is RawScanResponse { ResumeKey.IsEmpty: false } scan)
            scan.ResumeKey = ApiV1Key(scan.ResumeKey);
    }

    /// <returns>An empty key for the end of the keyspace.</returns>
    private static ByteString ApiV1Key(ByteString requestKey) =>
        _keys.Contains(requestKey) ? UnsafeByteOperations.UnsafeWrap(_keys.ToUserKey(requestKey)) : ByteString.Empty;
}
