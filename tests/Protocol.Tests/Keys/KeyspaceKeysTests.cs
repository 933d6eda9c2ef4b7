using System.Text;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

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
    [InlineData("r", KeyKind.Raw, KeyspaceIdWidth.Wide)]
    [InlineData("result", KeyKind.Raw, KeyspaceIdWidth.Wide)]
    [InlineData("x\u00ff\u00ff\u00ffkey", KeyKind.Transactional, KeyspaceIdWidth.Wide)]
    [InlineData("s\0\0\0", null, KeyspaceIdWidth.Wide)]
    [InlineData("result", null, KeyspaceIdWidth.Undecided)]
    public void Key_has_the_same_kind_in_requests_ranges_and_rows(
        string text,
        KeyKind? kind,
        KeyspaceIdWidth width = KeyspaceIdWidth.Narrow
    )
    {
        var keyspaces = new KeyspaceKeys(width);
        var key = Encoding.Latin1.GetBytes(text);
        var raw = keyspaces.Raw;
        var transactional = keyspaces.Transactional;

        Assert.Equal(kind is not null, keyspaces.Contains(key));
        Assert.Equal(kind == KeyKind.Raw, keyspaces.IsRaw(key));
        Assert.Equal(kind == KeyKind.Raw, RegionKeys.Contains(raw.Start.Span, raw.End.Span, key));
        Assert.Equal(
            kind == KeyKind.Transactional,
            RegionKeys.Contains(transactional.Start.Span, transactional.End.Span, key)
        );
        // The encoding pads "r" with zeros.
        Assert.Equal(kind == KeyKind.Raw, keyspaces.IsRawRow(Memcomparable.Encode(key)));
    }
}
