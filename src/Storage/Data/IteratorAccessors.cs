using System.Runtime.InteropServices;
using RocksDbSharp;

namespace TiKvActors.Storage.Data;

/// <summary>
/// Reads an iterator's position by calling RocksDB directly. Scans do that for every row, and RocksDbSharp's delegates
/// would cost more than 5% of a scan (docs/internals/adr/0009-packages.md). These functions only return fields, so they
/// need no GC transition.
/// </summary>
internal static unsafe class IteratorAccessors
{
    private static readonly delegate* unmanaged[SuppressGCTransition]<nint, byte> _valid =
        (delegate* unmanaged[SuppressGCTransition]<nint, byte>)Export("rocksdb_iter_valid");

    private static readonly delegate* unmanaged[SuppressGCTransition]<nint, nuint*, byte*> _key =
        (delegate* unmanaged[SuppressGCTransition]<nint, nuint*, byte*>)Export("rocksdb_iter_key");

    private static readonly delegate* unmanaged[SuppressGCTransition]<nint, nuint*, byte*> _value =
        (delegate* unmanaged[SuppressGCTransition]<nint, nuint*, byte*>)Export("rocksdb_iter_value");

    public static bool Valid(Iterator iterator) => _valid(iterator.Handle) != 0;

    public static ReadOnlySpan<byte> Key(Iterator iterator)
    {
        nuint length;
        var key = _key(iterator.Handle, &length);
        return new ReadOnlySpan<byte>(key, checked((int)length));
    }

    public static ReadOnlySpan<byte> Value(Iterator iterator)
    {
        nuint length;
        var value = _value(iterator.Handle, &length);
        return new ReadOnlySpan<byte>(value, checked((int)length));
    }

    /// <summary>
    /// Returns the address of a function in the library that RocksDbSharp has chosen among those in its package.
    /// </summary>
    private static nint Export(string name)
    {
        _ = Native.Instance;
        return NativeLibrary.GetExport(NativeLibrary.Load(NativeImport.Auto.LoadedPath), name);
    }
}
