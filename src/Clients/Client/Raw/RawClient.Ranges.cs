using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Raw;

// Operations on all keys in [start, end). They process the regions sequentially.
internal sealed partial class RawClient
{
    public Task DeleteRangeAsync(TikvBytes start, TikvBytes end, CancellationToken cancellationToken = default) =>
        Telemetry.ObserveAsync("raw.delete_range", async () =>
        {
            var operation = new CallDescription($"delete of range {Describe(start, end)}{PartialWriteNote}");
            var call = await connection
                .StartAsync(operation, RetrySafety.UnrepeatableWrite, cancellationToken)
                .ConfigureAwait(false);
            await ForEachRegionAsync<RawDeleteRangeResponse>(
                    call,
                    start,
                    end,
                    (from, to) => new RawDeleteRangeRequest { StartKey = from, EndKey = to },
                    _ => { }
                )
                .ConfigureAwait(false);
        });

    public Task<RawChecksum> ChecksumAsync(
        TikvBytes start,
        TikvBytes end,
        CancellationToken cancellationToken = default
    ) => Telemetry.ObserveAsync("raw.checksum", async () =>
        {
            var total = new RawChecksum();
            var operation = new CallDescription($"checksum of range {Describe(start, end)}");
            var call = await connection
                .StartAsync(operation, RetrySafety.Read, cancellationToken)
                .ConfigureAwait(false);
            Check(RequestLimits.CheckRange(start.Span, end.Span));
            await Router
                .WalkAsync(NextCall, Keys.ToRequestStart(start.Span), Keys.ToRequestEnd(end.Span), AddPartAsync)
                .ConfigureAwait(false);
            return total;

            // Each part has its own timeout.
            Call NextCall() =>
                new(
                    operation,
                    RetrySafety.Read,
                    connection.Environment.Options.CallTimeout,
                    connection.Environment,
                    cancellationToken
                );

            async Task<ByteString?> AddPartAsync(Call step, CachedRegion region, ByteString from, ByteString to)
            {
                var part = await Router
                    .TryAsync<RawChecksumResponse>(step, region, () => new RawChecksumRequest
                        {
                            Algorithm = ChecksumAlgorithm.Crc64Xor,
                            Ranges =
                            {
                                new Protocol.Kvrpcpb.KeyRange { StartKey = from, EndKey = to },
                            },
                            MayPause = true,
                        })
                    .ConfigureAwait(false);
                if (part is null)
                    return null;
                total = new RawChecksum(
                    total.Crc64Xor ^ part.Checksum,
                    total.TotalKeys + part.TotalKvs,
                    total.TotalBytes + part.TotalBytes
                );
                return part.ResumeKey.IsEmpty ? to : part.ResumeKey;
            }
        });

    private Task ForEachRegionAsync<TResponse>(
        Call call,
        TikvBytes start,
        TikvBytes end,
        Func<ByteString, ByteString, IRegionRequest> build,
        Action<TResponse> take
    )
        where TResponse : class, IRegionResponse
    {
        Check(RequestLimits.CheckRange(start.Span, end.Span));
        return Router.ForEachRegionAsync(
            call,
            Keys.ToRequestStart(start.Span),
            Keys.ToRequestEnd(end.Span),
            build,
            take
        );
    }

    private static string Describe(TikvBytes start, TikvBytes end) =>
        $"[{KeyText.Brief(start.Span)}, {KeyText.Brief(end.Span)})";
}
