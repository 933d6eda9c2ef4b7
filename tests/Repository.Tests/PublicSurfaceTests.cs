using System.Reflection;
using Google.Protobuf.Reflection;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Repository.Tests;

/// <summary>Checks the public types of the assemblies that have no PublicAPI file.</summary>
public class PublicSurfaceTests
{
    [Theory]
    [InlineData("Raft")]
    [InlineData("Storage")]
    [InlineData("Coprocessor")]
    [InlineData("Regions")]
    [InlineData("Placement")]
    [InlineData("Cluster")]
    [InlineData("Actors")]
    [InlineData("Node")]
    public void Server_assembly_has_no_public_types(string project) =>
        Assert.Empty(Assembly.Load($"TiKvActors.{project}").ExportedTypes);

    [Fact]
    public void Protocol_exposes_only_the_messages_of_the_actor_protocol()
    {
        FileDescriptor[] roots =
        [
            KvrpcpbReflection.Descriptor,
            TxnSessionsReflection.Descriptor,
            WatchesReflection.Descriptor,
        ];
        var files = roots.SelectMany(WithImports).ToList();
        Type[] expected =
        [
            .. files.SelectMany(file => file.MessageTypes, (_, message) => message.ClrType),
            .. files.SelectMany(file => file.EnumTypes, (_, type) => type.ClrType),
            typeof(IRegionResponse),
            typeof(ITxnSessionRequest),
            typeof(ITxnSessionResponse),
        ];

        // protoc generates a class such as KvrpcpbReflection for each file.
        var exposed = typeof(RawGetRequest).Assembly.ExportedTypes.Where(type =>
            !type.IsNested && !type.Name.EndsWith("Reflection")
        );
        Assert.Equal(
            expected.Select(type => type.FullName).Distinct().Order(),
            exposed.Select(type => type.FullName).Order()
        );
    }

    private static IEnumerable<FileDescriptor> WithImports(FileDescriptor file) =>
        file.Dependencies.SelectMany(WithImports).Append(file);
}
