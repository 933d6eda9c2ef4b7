using System.Runtime.InteropServices;
using RocksDbSharp;

namespace TiKvActors.Storage.Engines;

/// <summary>
/// The prefix extractor of the write CF: a key without its timestamp, so that all versions of a key share one entry in
/// a Bloom filter. RocksDB calls it on any thread. Compare TiKV's <c>FixedSuffixSliceTransform</c>.
/// </summary>
internal static unsafe class VersionPrefix
{
    public const int TimestampBytes = sizeof(ulong);

    /// <summary>Returns an extractor without state. RocksDB destroys it with the last copy of its options.</summary>
    public static nint NewExtractor() =>
        Native.Instance.rocksdb_slicetransform_create(
            state: 0,
            (nint)(delegate* unmanaged<nint, void>)&Destroy,
            (nint)(delegate* unmanaged<nint, byte*, nuint, nuint*, byte*>)&PrefixOf,
            (nint)(delegate* unmanaged<nint, byte*, nuint, byte>)&HasPrefix,
            (nint)(delegate* unmanaged<nint, byte*>)&Name
        );

    /// <summary>RocksDB calls this without checking for null.</summary>
    [UnmanagedCallersOnly]
    private static void Destroy(nint state) { }

    [UnmanagedCallersOnly]
    private static byte* PrefixOf(nint state, byte* key, nuint keyBytes, nuint* prefixBytes)
    {
        *prefixBytes = keyBytes - Math.Min(keyBytes, TimestampBytes);
        return key;
    }

    /// <summary>In API V1, the family may have raw keys of any length. Short ones bypass the filters.</summary>
    [UnmanagedCallersOnly]
    private static byte HasPrefix(nint state, byte* key, nuint keyBytes) =>
        keyBytes > TimestampBytes ? (byte)1 : (byte)0;

    /// <summary>
    /// Each SST file records this name, and its filter is used only if that matches. Other prefixes need a new name.
    /// </summary>
    [UnmanagedCallersOnly]
    private static byte* Name(nint state)
    {
        // The literal is part of the assembly's image, which never moves.
        fixed (byte* name = "TiKvActors.VersionPrefix\0"u8)
            return name;
    }
}
