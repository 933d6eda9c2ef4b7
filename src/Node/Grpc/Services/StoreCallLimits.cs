using Google.Protobuf;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Transactions.Reads;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Applies the limits of the store's port to requests and responses. TiKV's clients don't understand truncated
/// responses. So requests allow responses of up to <paramref name="maxResponseBytes"/>, and a request whose response
/// would be longer fails with <see cref="RegionErrors.ResponseTooLarge"/>. Thread-safe.
/// </summary>
internal sealed class StoreCallLimits(uint maxResponseBytes, LeaderRedirectTracker redirections)
{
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

    private void RefuseIfTruncated(IRegionResponse response)
    {
        switch (response)
        {
            case RawScanResponse { ResumeKey.IsEmpty: false } scan:
                scan.ResumeKey = ByteString.Empty;
                scan.RegionError = TooLarge();
                scan.Kvs.Clear();
                break;
            case ScanResponse { ResumeKey.IsEmpty: false } scan:
                scan.ResumeKey = ByteString.Empty;
                scan.RegionError = TooLarge();
                scan.Pairs.Clear();
                break;
            case (BatchGetResponse or RawBatchGetResponse)
            and IPairsResponse get when get.Rows.Any(BatchGetCollector.IsOmitted):
                get.Rows.Clear();
                get.RegionError = TooLarge();
                break;
        }
    }

    private Protocol.Errorpb.Error TooLarge() =>
        RegionErrors.ResponseTooLarge(
            $"it exceeds tikv.grpc.max-response-size ({maxResponseBytes} bytes): request fewer rows at a time"
        );
}
