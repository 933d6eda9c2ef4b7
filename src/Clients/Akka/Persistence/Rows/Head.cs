using Google.Protobuf;

namespace TiKvActors.Persistence.Rows;

internal sealed partial class Head
{
    /// <returns>0 if the key is absent.</returns>
    public static long Decode(byte[]? value) => value is null ? 0 : Parser.ParseFrom(value).Last;

    public static byte[] Encode(long last) => new Head { Last = last }.ToByteArray();
}
