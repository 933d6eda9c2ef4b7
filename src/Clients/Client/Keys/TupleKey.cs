using System.ComponentModel;
using System.Runtime.Serialization;
using System.Text.Json.Serialization;
using TiKvActors.Client.Serialization;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client;

/// <summary>
/// A key of several parts, which sorts as its parts do: <c>("order", 9)</c> comes before <c>("order", 10)</c>. It
/// converts to <see cref="TikvBytes"/> implicitly. The bytes are FoundationDB's tuple encoding, for which most
/// languages have a library. The default is the empty tuple. Immutable.
/// <para>
/// A part is null, a byte array, a string, another tuple, an integer of any type, a <see cref="float"/>, a
/// <see cref="double"/>, a <see cref="bool"/> or a <see cref="Guid"/>. Parts of different kinds sort in this order, and
/// strings by their UTF-8 bytes. Enums, decimals, dates and times are integers: see <see cref="TuplePart"/>.
/// </para>
/// </summary>
[DataContract]
[JsonConverter(typeof(TupleKeyJsonConverter))]
[TypeConverter(typeof(DictionaryKeyConverter))]
public readonly record struct TupleKey
{
    private readonly TikvBytes _bytes;

    /// <summary>Creates a tuple of these parts.</summary>
    /// <exception cref="ArgumentException">A string has an unpaired surrogate.</exception>
    public TupleKey(params TuplePart?[]? parts) => _bytes = Encode(parts);

    private TupleKey(TikvBytes bytes) => _bytes = bytes;

    /// <summary>The number of parts.</summary>
    public int Count => Decode().Count;

    internal ReadOnlySpan<byte> Span => _bytes.Span;

    internal bool HasNull => TupleEncoding.HasNull(Span);

    /// <summary>A tuple of the first part, which must exist.</summary>
    internal TupleKey First => new(bytes: _bytes.Memory[..TupleEncoding.LengthOfParts(Span, count: 1)]);

    /// <summary>The form for serializers that follow data contracts, such as Akka's default one.</summary>
    [DataMember(IsRequired = true)]
    internal string Base64
    {
        get => Convert.ToBase64String(_bytes.Span);
        init => _bytes = FromBytes(Convert.FromBase64String(value));
    }

    /// <summary>Returns the bytes of a tuple.</summary>
    public static implicit operator TikvBytes(TupleKey key) => key._bytes;

    /// <summary>Returns the tuple whose bytes a key has.</summary>
    /// <exception cref="FormatException">The key is not a tuple.</exception>
    public static TupleKey FromBytes(TikvBytes key)
    {
        TupleEncoding.Decode(key.Span);
        return new TupleKey(bytes: key.ToArray());
    }

    /// <summary>Returns a tuple with further parts.</summary>
    /// <inheritdoc cref="TupleKey(TuplePart[])" path="/exception"/>
    public TupleKey Append(params TuplePart?[]? parts) => new(bytes: (byte[])[.. _bytes.Span, .. Encode(parts)]);

    /// <summary>
    /// Returns a part. An integer can be read as any integer type in which it fits, or as an enum, decimal, date or
    /// time. Times are returned in UTC.
    /// </summary>
    /// <param name="index">The position of the part: 0 is the first, and ^1 the last.</param>
    /// <exception cref="ArgumentOutOfRangeException">There is no such part, or it is no valid date or time.</exception>
    /// <exception cref="InvalidCastException">The part has another type.</exception>
    /// <exception cref="OverflowException">The integer doesn't fit.</exception>
    public T Get<T>(Index index)
    {
        var part = Decode()[index];
        if (part is List<object?> nested)
            part = FromParts(nested);
        if (part is byte[] bytes && typeof(T) == typeof(TikvBytes))
            part = (TikvBytes)bytes;
        if (part is T exact)
            return exact;
        if (part is null && default(T) is null)
            return default!;
        if (TuplePart.FromInteger(part, Nullable.GetUnderlyingType(typeof(T)) ?? typeof(T)) is T integer)
            return integer;
        throw new InvalidCastException($"part {index} of {this} is not of type {typeof(T).Name}");
    }

    /// <summary>Returns the tuple as the command line and the console show it: <c>("order", 42)</c>.</summary>
    public override string ToString() => TupleText.Format(Decode());

    internal static TupleKey FromParts(List<object?> parts) => new(bytes: TupleEncoding.Encode(parts));

    /// <param name="bytes">Well formed, and never changed.</param>
    internal static TupleKey FromEncoded(TikvBytes bytes) => new(bytes);

    internal List<object?> Decode() => TupleEncoding.TryReadParts(_bytes.Span)!;

    internal TupleKey Concat(TupleKey rest) => _bytes.IsEmpty ? rest : new(bytes: (byte[])[.. Span, .. rest.Span]);

    /// <summary>Like <see cref="Append"/> with one nested tuple, which it needn't decode.</summary>
    internal TupleKey AppendNested(TupleKey inner) =>
        inner.HasNull ? Append(inner) : new(bytes: (byte[])[.. Span, TupleEncoding.NestedCode, .. inner.Span, 0]);

    /// <param name="parts">Null if the only argument was the literal null.</param>
    private static byte[] Encode(TuplePart?[]? parts) =>
        TupleEncoding.Encode(parts is null ? [null] : [.. parts.Select(part => TuplePart.ToStored(part?.Source))]);
}
