using Google.Protobuf;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Applies the limits of the store's port to requests and responses. TiKV's clients don't understand truncated
/// responses. So requests allow responses of up to <paramref name="maxResponseBytes"/>, and a request whose response
/// would be longer fails with <c>server_is_busy</c>. Thread-safe.
/// </summary>
internal sealed class StoreCallLimits(uint maxResponseBytes, LeaderRedirectTracker redirections)
{
    private static readonly TimeSpan _backoff = TimeSpan.FromSeconds(1);

    public void Prepare(IRegionRequest request, TimeSpan? timeLeft)
    {
        var context = request.Context ??= new Context();
        if (context.MaxResponseBytes == 0 || context.MaxResponseBytes > maxResponseBytes)
            context.MaxResponseBytes = maxResponseBytes;
        // Lets the store drop the request when its caller no longer waits.
        if (context.MaxExecutionDurationMs == 0 && timeLeft is { } left)
            context.MaxExecutionDurationMs = (ulong)Math.Max(1, left.TotalMilliseconds);
    }

    public void Inspect(IMessage? response)
    {
        if (response is not IRegionResponse reply)
            return;
        redirections.Record(reply);
        RefuseIfTruncated(reply);
    }

    private static void RefuseIfTruncated(IRegionResponse response)
    {
        switch (response)
        {
            case RawScanResponse { ResumeKey.IsEmpty: false } scan:
                scan.ResumeKey = ByteString.Empty;
                scan.RegionError = Busy();
                scan.Kvs.Clear();
                break;
            case ScanResponse { ResumeKey.IsEmpty: false } scan:
                scan.ResumeKey = ByteString.Empty;
                scan.RegionError = Busy();
                scan.Pairs.Clear();
                break;
            case BatchGetResponse get when get.Pairs.Any(p => p.Error is { Retryable.Length: > 0, Conflict: null }):
                get.Pairs.Clear();
                get.RegionError = Busy();
                break;
            case RawBatchGetResponse get when get.Pairs.Any(p => p.Error is { Retryable.Length: > 0 }):
                get.Pairs.Clear();
                get.RegionError = Busy();
                break;
        }
    }

    private static Protocol.Errorpb.Error Busy() =>
        RegionErrors.ServerIsBusy(
            "the response exceeds tikv.grpc.max-response-size: request fewer keys at a time",
            _backoff
        );
}
