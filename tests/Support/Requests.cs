using Google.Protobuf;
using TiKvActors.Protocol.RaftCmdpb;

namespace TiKvActors.Support;

/// <summary>Creates the requests of a Raft command that write or delete rows.</summary>
internal static class Requests
{
    public static ByteString Bytes(string text) => ByteString.CopyFromUtf8(text);

    public static Request Put(string key, string value) =>
        new()
        {
            CmdType = CmdType.Put,
            Put = new PutRequest { Key = Bytes(key), Value = Bytes(value) },
        };

    public static Request Delete(string key) =>
        new()
        {
            CmdType = CmdType.Delete,
            Delete = new DeleteRequest { Key = Bytes(key) },
        };

    public static Request DeleteRange(string start, string end) =>
        new()
        {
            CmdType = CmdType.DeleteRange,
            DeleteRange = new DeleteRangeRequest { StartKey = Bytes(start), EndKey = Bytes(end) },
        };
}
