using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Routing;

namespace TiKvActors.Client;

// Operations on all keys in [start, end). They process the regions one after the other.
public sealed partial class RawApi
{
    /// <summary>Deletes all keys in [start, end). An empty bound means no limit. The call is not atomic.</summary>
    /// <exception cref="InvalidRequestException">The range is inverted, or a bound is too long.</exception>
    /// <exception cref="UndeterminedException">Answers were lost: some of the keys may have been deleted.</exception>
    public async Task DeleteRangeAsync(ReadOnlyMemory<byte> start, ReadOnlyMemory<byte> end, CancellationToken cancellation = default)
    {
        var call = Start(
            new Operation($"delete of range {Describe(start, end)}{PartialWriteNote}"), CallKind.IdempotentWrite, cancellation);
        await ForEachRegionAsync<RawDeleteRangeResponse>(
            call, start, end, (from, to) => new RawDeleteRangeRequest { StartKey = from, EndKey = to }, _ => { }).ConfigureAwait(false);
    }

    /// <summary>
    /// Computes a checksum of all keys in [start, end) and their values. An empty bound means no limit. The result may or may not include
    /// concurrent writes.
    /// </summary>
    /// <exception cref="InvalidRequestException">The range is inverted, or a bound is too long.</exception>
    public async Task<RawChecksum> ChecksumAsync(
        ReadOnlyMemory<byte> start, ReadOnlyMemory<byte> end, CancellationToken cancellation = default)
    {
        var total = new RawChecksum();
        var call = Start(new Operation($"checksum of range {Describe(start, end)}"), CallKind.Read, cancellation);
        await ForEachRegionAsync<RawChecksumResponse>(
            call,
            start,
            end,
            (from, to) => new RawChecksumRequest
            {
                Algorithm = ChecksumAlgorithm.Crc64Xor,
                Ranges = { new KeyRange { StartKey = from, EndKey = to } }
            },
            part => total = new RawChecksum(
                total.Crc64Xor ^ part.Checksum, total.TotalKeys + part.TotalKvs, total.TotalBytes + part.TotalBytes)).ConfigureAwait(false);
        return total;
    }

    private Task ForEachRegionAsync<TResponse>(
        Call call, ReadOnlyMemory<byte> start, ReadOnlyMemory<byte> end, Func<ByteString, ByteString, IRegionRequest> build,
        Action<TResponse> take)
        where TResponse : class, IRegionResponse
    {
        Check(RequestLimits.CheckRange(start.Span, end.Span));
        return _router.ForEachRegionAsync(call, _keys.ToRequestStart(start.Span), _keys.ToRequestEnd(end.Span), build, take);
    }

    private static string Describe(ReadOnlyMemory<byte> start, ReadOnlyMemory<byte> end) =>
        $"[{KeyText.Brief(start.Span)}, {KeyText.Brief(end.Span)})";
}
