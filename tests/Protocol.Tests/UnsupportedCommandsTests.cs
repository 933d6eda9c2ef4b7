using System.Globalization;
using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Protocol.Tests;

public class UnsupportedCommandsTests
{
    /// <summary>
    /// The cases of kvproto's batches that the generated classes lack: number, name, and type of the response.
    /// </summary>
    public static TheoryData<int, string, string> Cases
    {
        get
        {
            var cases = new TheoryData<int, string, string>();
            foreach (
                var row in WireFactsTests.Csv("fields.csv").Where(r => r[1] == "tikvpb.BatchCommandsResponse.Response")
            )
            {
                var number = int.Parse(row[2], CultureInfo.InvariantCulture);
                if (BatchCommandsResponse.Types.Response.Descriptor.FindFieldByNumber(number) is null)
                    cases.Add(number, row[3], row[4]);
            }

            return cases;
        }
    }

    [Theory, MemberData(nameof(Cases))]
    public void Unsupported_command_is_answered_in_its_own_case_with_an_error_that_is_not_retried(
        int number,
        string name,
        string type
    )
    {
        var (answered, body) = OnlyField(UnsupportedCommands.Respond(Request(number)).ToByteString());
        Assert.Equal(number, answered);
        if (name == "BroadcastTxnStatus")
        {
            Assert.Empty(body);
            return;
        }

        var (field, error) = OnlyField(body);
        var fact = WireFactsTests.Csv("fields.csv").Single(r => r[1] == type && r[2] == $"{field}")[3..5];
        Assert.Contains(fact[0], (string[])["error", "errors"]);
        var text = fact[1] == "string" ? error.ToStringUtf8() : KeyError.Parser.ParseFrom(error).Abort;
        Assert.Matches($"^{name} .*is not supported", text);
    }

    [Fact]
    public void Command_of_a_newer_protocol_is_not_answered_as_if_it_had_succeeded()
    {
        Assert.Empty(UnsupportedCommands.Respond(Request(99)).ToByteArray());
        Assert.Empty(UnsupportedCommands.Respond(new BatchCommandsRequest.Types.Request()).ToByteArray());
    }

    private static BatchCommandsRequest.Types.Request Request(int number)
    {
        var bytes = new byte[CodedOutputStream.ComputeTagSize(number) + 1];
        using var output = new CodedOutputStream(bytes);
        output.WriteTag(number, WireFormat.WireType.LengthDelimited);
        output.WriteBytes(ByteString.Empty);
        return BatchCommandsRequest.Types.Request.Parser.ParseFrom(bytes);
    }

    private static (int Number, ByteString Content) OnlyField(ByteString message)
    {
        using var input = message.CreateCodedInput();
        var field = (WireFormat.GetTagFieldNumber(input.ReadTag()), input.ReadBytes());
        Assert.True(input.IsAtEnd);
        return field;
    }
}
