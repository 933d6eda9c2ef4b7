using TiKvActors.Protocol.Serialization;

namespace TiKvActors.Protocol.Tests;

public class ReleasedProtocolTests
{
    [Fact]
    public void Fields_enum_values_and_calls_never_change() =>
        Released.AssertKept("tests/Protocol.Tests/schema.txt", WireFactsTests.Files.SelectMany(Released.SchemaOf));

    [Fact]
    public void Manifests_never_change() =>
        Released.AssertKept(
            "tests/Protocol.Tests/manifests.txt",
            Manifests.All.Select(row => $"{row.Manifest} {row.Message.FullName}")
        );
}
