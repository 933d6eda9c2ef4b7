using Google.Protobuf;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Serialization;

namespace TiKvActors.Protocol.Commands;

/// <summary>
/// Encodes and decodes the commands in Raft entries: a version byte, then a <see cref="RaftCmdRequest"/>. An entry
/// without data, such as the first one of a new leader, has no command.
/// </summary>
internal static class RaftCommandCodec
{
    public const byte Version = 1;

    public static ByteString Encode(RaftCmdRequest command)
    {
        var bytes = new byte[1 + command.CalculateSize()];
        bytes[0] = Version;
        command.WriteTo(bytes.AsSpan(1));
        return UnsafeByteOperations.UnsafeWrap(bytes);
    }

    /// <summary>
    /// Returns whether a command puts or deletes rows, without decoding it. Returns false if the header has 128 bytes
    /// or more.
    /// </summary>
    public static bool ChangesRows(ReadOnlySpan<byte> data)
    {
        const byte headerTag = (RaftCmdRequest.HeaderFieldNumber << 3) | (int)WireFormat.WireType.LengthDelimited;
        const byte requestTag = (RaftCmdRequest.RequestsFieldNumber << 3) | (int)WireFormat.WireType.LengthDelimited;
        return data is [Version, headerTag, < 0x80 and var length, .. var rest]
            && length < rest.Length
            && rest[length] == requestTag;
    }

    /// <summary>
    /// Returns the files that an entry ingests, without decoding its command; null for other entries.
    /// </summary>
    public static ImportedFiles? FilesOf(Eraftpb.Entry entry) =>
        entry is { EntryType: Eraftpb.EntryType.EntryNormal, Context.IsEmpty: false }
            ? ImportedFiles.Parser.Parse(entry.Context.Span)
            : null;

    /// <exception cref="InvalidDataException">
    /// The data is corrupt, or a newer program wrote the command. The peer must stop, not skip it.
    /// </exception>
    public static RaftCmdRequest Decode(ReadOnlySpan<byte> data)
    {
        if (data.IsEmpty)
            throw new InvalidDataException("the Raft command is empty");
        if (data[0] != Version)
            throw new InvalidDataException(
                $"unknown Raft command version {data[0]}, this program knows version {Version}: "
                    + "a newer release may have used the data directory"
            );
        return RaftCmdRequest.Parser.Parse(data[1..]);
    }
}
