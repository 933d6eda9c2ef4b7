using Google.Protobuf.Reflection;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Protocol.Tests;

public class BatchCommandsCasesTests
{
    private static readonly Random Random = new(11);

    public static TheoryData<string> Cases =>
        [.. BatchCommandsRequest.Types.Request.Descriptor.Oneofs[0].Fields.Select(f => f.Name)];

    [Theory, MemberData(nameof(Cases))]
    public void Every_batch_command_is_wrapped_and_unwrapped(string name)
    {
        var request = Filled.Message(Case(BatchCommandsRequest.Types.Request.Descriptor, name).MessageType, Random);
        Assert.True(BatchCommandsCases.HasCase(request));
        Assert.Equal(name, BatchCommandsCases.ToRequest(request).CmdCase.ToString());
        Assert.Same(request, BatchCommandsCases.ToRequest(request).Message());

        var response = Filled.Message(Case(BatchCommandsResponse.Types.Response.Descriptor, name).MessageType, Random);
        Assert.Equal(name, BatchCommandsCases.ToResponse(response).CmdCase.ToString());
        Assert.Same(response, BatchCommandsCases.ToResponse(response).Message());
    }

    [Fact]
    public void Message_without_a_batch_command_is_refused_and_an_unknown_command_is_null()
    {
        Assert.False(BatchCommandsCases.HasCase(new RawCASRequest()));
        Assert.Throws<ArgumentException>(() => BatchCommandsCases.ToRequest(new RawCASRequest()));
        Assert.Throws<ArgumentException>(() => BatchCommandsCases.ToResponse(new RawCASResponse()));
        Assert.Null(BatchCommandsRequest.Types.Request.Parser.ParseFrom([0x2A, 0x00]).Message()); // Import
        Assert.Null(new BatchCommandsResponse.Types.Response().Message());
    }

    [Fact]
    public void Every_region_request_has_a_context_and_every_response_a_region_error()
    {
        // These requests go to a store, not to a region.
        string[] ofStores = ["CheckLeaderRequest", "CheckLeaderResponse", "StoreSafeTSRequest", "StoreSafeTSResponse"];
        foreach (
            var message in WireFactsTests.Messages.Where(m => m.File.Package == "kvrpcpb" && !ofStores.Contains(m.Name))
        )
        {
            Assert.Equal(
                message.Name.EndsWith("Request", StringComparison.Ordinal),
                typeof(IRegionRequest).IsAssignableFrom(message.ClrType)
            );
            Assert.Equal(
                message.Name.EndsWith("Response", StringComparison.Ordinal),
                typeof(IRegionResponse).IsAssignableFrom(message.ClrType)
            );
            Assert.Equal(
                message.FindFieldByName("region_error") is not null
                    && message.FindFieldByName("error")?.FieldType == FieldType.String,
                typeof(IErrorTextResponse).IsAssignableFrom(message.ClrType)
            );
        }
    }

    [Fact]
    public void Every_PD_message_with_a_header_is_a_request_or_a_response()
    {
        var all = WireFactsTests.Messages.Where(m => m.FindFieldByName("header")?.MessageType.File.Package == "pdpb");
        foreach (var message in all.Where(m => !ManifestsTests.OfGrpcAlone.Contains(m.Name)))
            Assert.True(
                typeof(Pdpb.IPdRequest).IsAssignableFrom(message.ClrType)
                    != typeof(Pdpb.IPdResponse).IsAssignableFrom(message.ClrType),
                message.FullName
            );
    }

    private static FieldDescriptor Case(MessageDescriptor envelope, string name) =>
        envelope.Oneofs[0].Fields.Single(f => f.Name == name);
}
