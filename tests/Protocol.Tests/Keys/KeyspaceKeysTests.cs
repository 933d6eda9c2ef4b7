using System.Text;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Protocol.Tests.Keys;

public sealed class KeyspaceKeysTests
{
    [Theory]
    [InlineData("r\0", KeyKind.Raw)]
    [InlineData("r\0\0\0key", KeyKind.Raw)]
    [InlineData("r\0\u00ff\u00ffa longer key", KeyKind.Raw)]
    [InlineData("x\0", KeyKind.Transactional)]
    [InlineData("x\0\0\u0007key", KeyKind.Transactional)]
    [InlineData("", null)]
    [InlineData("r", null)]
    [InlineData("x", null)]
    [InlineData("r\u0001", null)]
    [InlineData("result", null)]
    [InlineData("x1", null)]
    [InlineData("s\0\0\0", null)]
    internal void Key_has_the_same_kind_in_requests_ranges_and_rows(string text, KeyKind? kind)
    {
        var key = Encoding.Latin1.GetBytes(text);
        var raw = KeyspaceKeys.Raw;
        var transactional = KeyspaceKeys.Transactional;

        Assert.Equal(kind is not null, KeyspaceKeys.Contains(key));
        Assert.Equal(kind == KeyKind.Raw, KeyspaceKeys.IsRaw(key));
        Assert.Equal(kind == KeyKind.Raw, RegionKeys.Contains(raw.Start.Span, raw.End.Span, key));
        Assert.Equal(
            kind == KeyKind.Transactional,
            RegionKeys.Contains(transactional.Start.Span, transactional.End.Span, key)
        );
        // The encoding pads "r" with zeros.
        Assert.Equal(kind == KeyKind.Raw, KeyspaceKeys.IsRawRow(Memcomparable.Encode(key)));
    }
}
