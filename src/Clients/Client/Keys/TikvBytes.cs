using System.ComponentModel;
using System.Runtime.Serialization;
using System.Text;
using System.Text.Json.Serialization;
using TiKvActors.Client.Serialization;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client;

/// <summary>
/// A key or a value as an argument. Strings, UTF-8 literals, arrays and memory convert to it implicitly. Arrays and
/// memory are not copied, so don't change them until the call has ended. The default is empty.
/// </summary>
[DataContract]
[JsonConverter(typeof(TikvBytesJsonConverter))]
[TypeConverter(typeof(DictionaryKeyConverter))]
public readonly struct TikvBytes : IEquatable<TikvBytes>
{
    /// <summary>Wraps bytes without copying them.</summary>
    public TikvBytes(ReadOnlyMemory<byte> bytes) => Memory = bytes;

    /// <summary>The bytes, as memory.</summary>
    public ReadOnlyMemory<byte> Memory { get; private init; }

    /// <summary>The bytes, as a span.</summary>
    public ReadOnlySpan<byte> Span => Memory.Span;

    /// <summary>The number of bytes.</summary>
    public int Length => Memory.Length;

    /// <summary>True if there are no bytes.</summary>
    public bool IsEmpty => Memory.IsEmpty;

    /// <summary>The form for serializers that follow data contracts, such as Akka's default one.</summary>
    [DataMember(IsRequired = true)]
    internal string Base64
    {
        get => Convert.ToBase64String(Span);
        init => Memory = Convert.FromBase64String(value);
    }

    /// <summary>Encodes a string as UTF-8.</summary>
    /// <exception cref="ArgumentException">The string is null, or has an unpaired surrogate.</exception>
    public static implicit operator TikvBytes(string text) =>
        new(KeyText.StrictUtf8.GetBytes(text ?? throw new ArgumentNullException(nameof(text))));

    /// <summary>Wraps an array without copying it.</summary>
    /// <exception cref="ArgumentNullException">The array is null.</exception>
    public static implicit operator TikvBytes(byte[] bytes) =>
        new(bytes ?? throw new ArgumentNullException(nameof(bytes)));

    /// <summary>Wraps memory without copying it.</summary>
    public static implicit operator TikvBytes(ReadOnlyMemory<byte> bytes) => new(bytes);

    /// <summary>Wraps memory without copying it.</summary>
    public static implicit operator TikvBytes(Memory<byte> bytes) => new(bytes);

    /// <summary>Copies a span, such as the literal <c>"key"u8</c>.</summary>
    public static implicit operator TikvBytes(ReadOnlySpan<byte> bytes) => new(bytes.ToArray());

    /// <summary>Returns whether both have the same bytes.</summary>
    public static bool operator ==(TikvBytes left, TikvBytes right) => left.Equals(right);

    /// <summary>Returns whether the bytes differ.</summary>
    public static bool operator !=(TikvBytes left, TikvBytes right) => !left.Equals(right);

    /// <summary>Returns a copy of the bytes.</summary>
    public byte[] ToArray() => Memory.ToArray();

    /// <summary>Returns whether both have the same bytes.</summary>
    public bool Equals(TikvBytes other) => Span.SequenceEqual(other.Span);

    /// <inheritdoc/>
    public override bool Equals(object? obj) => obj is TikvBytes other && Equals(other);

    /// <inheritdoc/>
    public override int GetHashCode()
    {
        var hash = new HashCode();
        hash.AddBytes(Span);
        return hash.ToHashCode();
    }

    /// <summary>Returns the bytes as UTF-8 text. Bytes that are not UTF-8 become U+FFFD.</summary>
    public override string ToString() => Encoding.UTF8.GetString(Span);
}
