using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Transactions;

namespace TiKvActors.Regions.Tests.Transactions;

public sealed class KeyMappingTests
{
    [Theory]
    [InlineData(3, 0)]
    [InlineData(4, 10_000)]
    public void Mapping_that_could_leave_the_keyspace_or_is_too_long_is_refused(uint prefixLength, int infixBytes)
    {
        var mapping = new KeyMapping { PrefixLength = prefixLength, Infix = ByteString.CopyFrom(new byte[infixBytes]) };
        var get = new GetRequest { Key = ByteString.CopyFromUtf8("key"), Mapping = mapping };
        Assert.Contains("a key mapping needs", RequestFactory.Check(get, APIVersion.V1));
        Assert.Contains(
            "a key mapping needs",
            RequestFactory.Check(new ScanRequest { Mapping = mapping }, APIVersion.V1)
        );
    }

    [Theory]
    [InlineData(@"(""tt"", ""by"", 5, (1, 2))", "", 0, @"(""tt"", ""r"", 1, 2)")]
    [InlineData(@"(""tt"", ""by"", 5, (1, 2))", "", 1, @"(""tt"", 1, ""r"", 2)")]
    [InlineData(@"(""tt"", ""by"", (9))", "((1), 7)", 0, @"(""tt"", ""r"", 1)")]
    [InlineData(@"(""tt"", ""by"", (1, 2))", "", 3, null)]
    [InlineData(@"(""tt"", ""by"", (1, null))", "", 0, null)]
    [InlineData(@"(""tt"", ""by"", (1))", "(1)", 0, null)]
    [InlineData("(1)", "((1))", 0, null)]
    public void Row_names_its_key_in_its_value_or_else_in_its_key(string key, string value, uint leading, string? named)
    {
        var mapping = new KeyMapping
        {
            PrefixLength = 4,
            LeadingElements = leading,
            Infix = ByteString.CopyFrom(TupleEncoding.Encode(["r"])),
        };
        var mapped = MappedKeys.Of(mapping, TupleText.Parse(key), value.Length == 0 ? [] : TupleText.Parse(value));
        Assert.Equal(named, mapped is null ? null : TupleText.TryFormat(mapped));
    }
}
