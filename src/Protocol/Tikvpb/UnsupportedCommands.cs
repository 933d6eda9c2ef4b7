using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol.Tikvpb;

/// <summary>
/// Answers the commands of TiKV's batches that this project doesn't execute. A client treats a response without a case
/// as a broken connection, and retries after any region error. So each response has the case of its request, and an
/// error that the client passes to its caller. The generated classes lack these cases, and carry them as unknown
/// fields.
/// </summary>
internal static class UnsupportedCommands
{
    /// <summary>Returns the response to a command for which <see cref="BatchCommandsCases"/> has no message.</summary>
    /// <returns>
    /// A response without a case if the command is newer than this binary: an empty message of its case would mean
    /// success.
    /// </returns>
    public static BatchCommandsResponse.Types.Response Respond(BatchCommandsRequest.Types.Request request) =>
        Respond(CaseOf(request));

    /// <summary>Returns the response to the command with this field number.</summary>
    public static BatchCommandsResponse.Types.Response Respond(int command)
    {
        var body = command switch
        {
            5 => Field(2, Text("Import")),
            34 => Field(2, Text("RawCoprocessor")),
            37 => Field(2, Abort("Flush (pipelined transactions)")),
            38 => Field(2, Abort("BufferBatchGet (pipelined transactions)")),
            // BroadcastTxnStatus only offers entries for a cache, and its response has no fields.
            40 => ByteString.Empty,
            _ => null,
        };
        return BatchCommandsResponse.Types.Response.Parser.ParseFrom(
            body is null ? ByteString.Empty : Field(command, body)
        );
    }

    /// <returns>The number of the request's only field; 0 if it has none.</returns>
    private static int CaseOf(BatchCommandsRequest.Types.Request request)
    {
        using var input = new CodedInputStream(request.ToByteArray());
        return WireFormat.GetTagFieldNumber(input.ReadTag());
    }

    private static ByteString Text(string command) =>
        ByteString.CopyFromUtf8($"{command} is not supported by TiKvActors");

    private static ByteString Abort(string command) =>
        new KeyError { Abort = Text(command).ToStringUtf8() }.ToByteString();

    private static ByteString Field(int number, ByteString content)
    {
        using var bytes = new MemoryStream();
        using (var output = new CodedOutputStream(bytes, leaveOpen: true))
        {
            output.WriteTag(number, WireFormat.WireType.LengthDelimited);
            output.WriteBytes(content);
        }

        return ByteString.CopyFrom(bytes.ToArray());
    }
}
