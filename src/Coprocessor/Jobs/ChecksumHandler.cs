using Google.Protobuf;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Coprocessor.Jobs;

/// <summary>Computes the result of <c>ADMIN CHECKSUM TABLE</c>.</summary>
internal sealed class ChecksumHandler : CoprocessorHandler
{
    /// <summary>Replaces the prefix of each key, so that a copy of a table has the checksum of the original.</summary>
    private readonly ChecksumRewriteRule _rule;
    private RangeChecksum _sum;

    public ChecksumHandler(ChecksumRequest request) =>
        _rule =
            request.Algorithm == ChecksumAlgorithm.Crc64Xor
                ? request.Rule ?? new ChecksumRewriteRule()
                : throw new UnsupportedRequestException(
                    $"checksum algorithm {request.Algorithm} is unknown: only Crc64_Xor is supported"
                );

    public override long MemoryBytes => 0;

    public override bool Add(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value)
    {
        if (!key.Span.StartsWith(_rule.NewPrefix.Span))
            throw UnsupportedRequestException.Malformed("a key lacks the prefix that the checksum should replace");
        _sum.Add([.. _rule.OldPrefix.Span, .. key.Span[_rule.NewPrefix.Length..]], value.Span);
        return true;
    }

    public override ByteString Finish(TimeSpan elapsed) =>
        new ChecksumResponse
        {
            Checksum = _sum.Crc64Xor,
            TotalKvs = _sum.TotalKvs,
            TotalBytes = _sum.TotalBytes,
        }.ToByteString();
}
