using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol.Keys;

/// <summary>Finds the keys that rows name: see <see cref="KeyMapping"/>.</summary>
internal static class MappedKeys
{
    /// <returns>Why a store refuses the mapping; null if it is valid or absent.</returns>
    public static string? Check(KeyMapping? mapping) =>
        mapping is { PrefixLength: < KeyspaceKeys.PrefixBytes } or { Infix.Length: > RequestLimits.MaxKeyBytes }
            ? $"a key mapping needs a prefix of at least {KeyspaceKeys.PrefixBytes} bytes, "
                + $"and an infix of at most {RequestLimits.MaxKeyBytes}"
            : null;

    /// <returns>Null if the row names no key.</returns>
    public static byte[]? Of(KeyMapping mapping, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        if (key.Length < mapping.PrefixLength)
            return null;
        var prefix = key[..(int)mapping.PrefixLength];
        var name = NameIn(key[prefix.Length..], value);
        var leading = TupleEncoding.LengthOfParts(name, mapping.LeadingElements);
        if (name.IsEmpty || name.Length > RequestLimits.MaxKeyBytes || leading < 0)
            return null;
        return KeyOf(prefix, name, leading, mapping.Infix.Span);
    }

    /// <summary>Returns the prefix and the name, with the infix after the name's leading bytes.</summary>
    /// <param name="spareBytes">The number of zeros to append, which the caller can fill.</param>
    public static byte[] KeyOf(
        ReadOnlySpan<byte> prefix,
        ReadOnlySpan<byte> name,
        int leading,
        ReadOnlySpan<byte> infix,
        int spareBytes = 0
    )
    {
        var key = new byte[prefix.Length + name.Length + infix.Length + spareBytes];
        prefix.CopyTo(key);
        name[..leading].CopyTo(key.AsSpan(prefix.Length));
        infix.CopyTo(key.AsSpan(prefix.Length + leading));
        name[leading..].CopyTo(key.AsSpan(prefix.Length + leading + infix.Length));
        return key;
    }

    /// <summary>Returns the encoded elements of the name in a row; empty if it has none.</summary>
    /// <param name="tuple">The row's key, after its prefix.</param>
    public static ReadOnlySpan<byte> NameIn(ReadOnlySpan<byte> tuple, ReadOnlySpan<byte> value)
    {
        var rest = value.IsEmpty ? tuple : value;
        while (true)
        {
            var length = TupleEncoding.LengthOfParts(rest, count: 1);
            if (length < 0)
                return [];
            if (length == rest.Length || !value.IsEmpty)
                return rest[0] == TupleEncoding.NestedCode && !TupleEncoding.HasNull(rest[1..(length - 1)])
                    ? rest[1..(length - 1)]
                    : [];
            rest = rest[length..];
        }
    }
}
