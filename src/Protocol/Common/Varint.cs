using System.Numerics;
using System.Runtime.CompilerServices;

namespace TiKvActors.Protocol.Common;

/// <summary>
/// Reads and writes unsigned LEB128: seven bits a byte, lowest first. A high bit says that more follow.
/// </summary>
internal static class Varint
{
    public const int MaxBytes = 10;

    public static int SizeOf(ulong value) => (BitOperations.Log2(value) / 7) + 1;

    /// <returns>The number of bytes that were read; 0 if the number is cut off or too long.</returns>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static int Read(ReadOnlySpan<byte> bytes, out ulong value)
    {
        value = 0;
        for (var i = 0; i < bytes.Length && i < MaxBytes; i++)
        {
            value |= (ulong)(bytes[i] & 0x7F) << (7 * i);
            if (bytes[i] < 0x80)
                return i + 1;
        }

        return 0;
    }

    /// <returns>The number of bytes that were written.</returns>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static int Write(Span<byte> bytes, ulong value)
    {
        var length = 0;
        for (; value >= 0x80; value >>= 7)
            bytes[length++] = (byte)(value | 0x80);
        bytes[length] = (byte)value;
        return length + 1;
    }
}
