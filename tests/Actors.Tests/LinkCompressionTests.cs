using System.Security.Cryptography;
using Google.Protobuf;
using TiKvActors.Actors.Network;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Actors.Tests;

public class LinkCompressionTests
{
    private static readonly KvPair _text = new()
    {
        Value = ByteString.CopyFromUtf8(string.Concat(Enumerable.Repeat("some text ", 1000))),
    };

    [Fact]
    public void Only_a_message_that_shrinks_is_compressed()
    {
        var compressed = LinkCompression.TryCompress(_text)!;
        Assert.InRange(compressed.CalculateSize(), 1, 1000);
        Assert.Equal(_text, LinkCompression.Expand(compressed, KvPair.Parser));
        Assert.Null(
            LinkCompression.TryCompress(
                new KvPair { Value = ByteString.CopyFrom(RandomNumberGenerator.GetBytes(10_000)) }
            )
        );
    }

    [Theory]
    [InlineData(0u)]
    [InlineData(uint.MaxValue)]
    public void Message_with_a_wrong_size_is_refused(uint size) =>
        Assert.Throws<InvalidDataException>(() =>
            LinkCompression.Expand(new(LinkCompression.TryCompress(_text)) { Size = size }, KvPair.Parser)
        );
}
