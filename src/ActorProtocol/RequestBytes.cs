using System.Runtime.Serialization;
using System.Text;
using System.Text.Json.Serialization;
using Google.Protobuf;

namespace TiKvActors.ActorProtocol;

/// <summary>
/// A key or value of a request. Strings (as UTF-8), UTF-8 literals, arrays and other bytes convert to it. The
/// conversion copies bytes that can change, because messages must be immutable. The default value is empty.
/// </summary>
[DataContract]
[JsonConverter(typeof(RequestBytesJsonConverter))]
public readonly struct RequestBytes
{
    // The usual encoding replaces what it can't encode, so different strings would become the same key.
    private static readonly UTF8Encoding _strictUtf8 = new(
        encoderShouldEmitUTF8Identifier: false,
        throwOnInvalidBytes: true
    );

    private readonly ByteString? _bytes;

    private RequestBytes(ByteString bytes) => _bytes = bytes;

    internal ByteString Bytes => _bytes ?? ByteString.Empty;

    internal ReadOnlySpan<byte> Span => Bytes.Span;

    /// <summary>The form for serializers that follow data contracts, such as Akka's default one.</summary>
    [DataMember(IsRequired = true)]
    internal string Base64
    {
        get => Bytes.ToBase64();
        init => _bytes = ByteString.FromBase64(value);
    }

    /// <summary>Encodes a string as UTF-8.</summary>
    /// <exception cref="ArgumentException">The string is null, or contains half of a surrogate pair.</exception>
    public static implicit operator RequestBytes(string text) =>
        new(UnsafeByteOperations.UnsafeWrap(_strictUtf8.GetBytes(text)));

    /// <summary>Copies an array.</summary>
    /// <exception cref="ArgumentNullException">The array is null.</exception>
    public static implicit operator RequestBytes(byte[] bytes) =>
        new(ByteString.CopyFrom(bytes ?? throw new ArgumentNullException(nameof(bytes))));

    /// <summary>Copies bytes, such as those of a UTF-8 literal.</summary>
    public static implicit operator RequestBytes(ReadOnlySpan<byte> bytes) => new(ByteString.CopyFrom(bytes));

    /// <summary>Copies bytes.</summary>
    public static implicit operator RequestBytes(ReadOnlyMemory<byte> bytes) => new(ByteString.CopyFrom(bytes.Span));

    /// <summary>Uses the bytes of a response, without a copy.</summary>
    /// <exception cref="ArgumentNullException">The bytes are null.</exception>
    public static implicit operator RequestBytes(ByteString bytes) =>
        new(bytes ?? throw new ArgumentNullException(nameof(bytes)));
}
