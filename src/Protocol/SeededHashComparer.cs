using System.Runtime.InteropServices;
using Google.Protobuf;

namespace TiKvActors.Protocol;

/// <summary>
/// Hashes keys and numbers that a client chooses. Their default hash codes collide at will, which makes a hash table
/// quadratic (Crosby and Wallach, "Denial of Service via Algorithmic Complexity Attacks"). This comparer uses the hash
/// function of .NET's strings, which has a secret seed in each process. Thread-safe.
/// </summary>
internal sealed class SeededHashComparer : IEqualityComparer<ByteString>, IEqualityComparer<ulong>
{
    public static readonly SeededHashComparer Instance = new();

    public bool Equals(ByteString? x, ByteString? y) => x == y;

    public bool Equals(ulong x, ulong y) => x == y;

    public int GetHashCode(ByteString key) => Hash(key.Span);

    public int GetHashCode(ulong number) => Hash(MemoryMarshal.AsBytes(new ReadOnlySpan<ulong>(in number)));

    private static int Hash(ReadOnlySpan<byte> bytes)
    {
        var hash = string.GetHashCode(MemoryMarshal.Cast<byte, char>(bytes));
        return bytes.Length % sizeof(char) == 0 ? hash : HashCode.Combine(hash, bytes[^1]);
    }
}
