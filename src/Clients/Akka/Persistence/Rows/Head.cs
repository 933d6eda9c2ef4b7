using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Persistence.Rows;

internal sealed partial class Head
{
    /// <returns>0 if the key is absent.</returns>
    public static long Decode(byte[]? value) => value is null ? 0 : Parser.ParseFrom(value).Last;

    public static byte[] Encode(long last) => new Head { Last = last }.ToByteArray();

    public static Condition ToCondition(long last) =>
        last == 0 ? new Condition() : new Condition { Value = new Head { Last = last }.ToByteString() };
}
