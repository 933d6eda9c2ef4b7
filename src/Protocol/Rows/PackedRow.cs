using System.Buffers;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Protocol.Rows;

/// <summary>
/// A row in the form in which backups store it, and in which it travels between stores and clients. Rows follow each
/// other without a gap.
/// <code>
/// length of key (varint)   length of value (varint)   expiry (varint)   key   value
/// </code>
/// </summary>
internal readonly ref struct PackedRow
{
    private const int MaxHeaderBytes = 5 + 5 + 9;

    /// <summary>Reads the first row.</summary>
    /// <exception cref="InvalidDataException">The bytes don't begin with a whole row.</exception>
    public PackedRow(ReadOnlySpan<byte> rows)
    {
        var at = 0;
        var keyBytes = ReadVarint(rows, ref at);
        var valueBytes = ReadVarint(rows, ref at);
        ValidUntil = ReadVarint(rows, ref at);
        if (keyBytes > rows.Length - at || valueBytes > rows.Length - at - keyBytes)
            throw new InvalidDataException("a packed row is truncated");
        Key = rows.Slice(at, (int)keyBytes);
        Value = rows.Slice(at + Key.Length, (int)valueBytes);
        Bytes = rows[..(at + Key.Length + Value.Length)];
    }

    /// <summary>The key, without the prefix of its keyspace.</summary>
    public ReadOnlySpan<byte> Key { get; }

    public ReadOnlySpan<byte> Value { get; }

    /// <summary>The last millisecond of the row's life, since 1970 UTC; 0 if it never expires.</summary>
    public long ValidUntil { get; }

    /// <summary>The whole row.</summary>
    public ReadOnlySpan<byte> Bytes { get; }

    public bool IsAliveAt(long unixMilliseconds) => ValidUntil == 0 || ValidUntil >= unixMilliseconds;

    /// <summary>Enumerates rows. A step throws an <see cref="InvalidDataException"/> if its row is malformed.</summary>
    public static Enumerator All(ReadOnlySpan<byte> rows) => new(rows);

    /// <summary>Appends a row, and returns it.</summary>
    public static PackedRow Write(
        ArrayBufferWriter<byte> rows,
        ReadOnlySpan<byte> key,
        ReadOnlySpan<byte> value,
        long validUntil
    )
    {
        var row = rows.GetSpan(MaxHeaderBytes + key.Length + value.Length);
        var at = 0;
        at += Varint.Write(row[at..], (ulong)key.Length);
        at += Varint.Write(row[at..], (ulong)value.Length);
        at += Varint.Write(row[at..], (ulong)validUntil);
        key.CopyTo(row[at..]);
        value.CopyTo(row[(at + key.Length)..]);
        rows.Advance(at + key.Length + value.Length);
        return new PackedRow(row);
    }

    private static long ReadVarint(ReadOnlySpan<byte> bytes, ref int at)
    {
        var length = Varint.Read(bytes[at..], out var value);
        if (length == 0 || value > long.MaxValue)
            throw new InvalidDataException("a packed row has a malformed header");
        at += length;
        return (long)value;
    }

    public ref struct Enumerator(ReadOnlySpan<byte> rows)
    {
        private ReadOnlySpan<byte> _rest = rows;

        public PackedRow Current { get; private set; }

        public readonly Enumerator GetEnumerator() => this;

        public bool MoveNext()
        {
            if (_rest.IsEmpty)
                return false;
            Current = new PackedRow(_rest);
            _rest = _rest[Current.Bytes.Length..];
            return true;
        }
    }
}
