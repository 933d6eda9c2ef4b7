using System.Runtime.InteropServices;
using RocksDbSharp;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Storage.Raw;

/// <summary>Indicates which stored rows are raw values that may be dropped. The default drops none.</summary>
/// <param name="Before">Values that had expired at this time may be dropped. In Unix milliseconds.</param>
internal readonly record struct ExpiryRule(APIVersion Mode, long Before)
{
    /// <summary>
    /// Returns <see cref="RawValue.ValidUntil"/> of a row. Rows that are no raw values never expire, nor do those that
    /// can't be decoded.
    /// </summary>
    public long ValidUntil(ReadOnlySpan<byte> regionKey, ReadOnlySpan<byte> stored) =>
        (Mode != APIVersion.V2 || KeyspaceKeys.IsRawRow(regionKey)) && RawValue.TryDecode(Mode, stored, out var value)
            ? value.ValidUntil
            : long.MaxValue;

    /// <summary>Returns whether a row is a raw value that may be dropped.</summary>
    public bool Drops(ReadOnlySpan<byte> regionKey, ReadOnlySpan<byte> stored) =>
        ValidUntil(regionKey, stored) < Before;
}

/// <summary>
/// A compaction filter that drops expired raw values. RocksDB calls it on its own threads, for every row that it
/// compacts. Each replica drops a value at a different time, which reads can't observe. Thread-safe. Compare TiKV's
/// src/server/ttl/ttl_compaction_filter.rs.
/// </summary>
/// <remarks>
/// RocksDbSharp's own filter class needs a delegate for each callback, and can't be created again for each compaction.
/// </remarks>
internal sealed unsafe class ExpiryFilter
{
    private readonly Lock _gate = new();
    private ExpiryRule _rule;

    /// <summary>The rule of the compactions that begin from now on.</summary>
    public ExpiryRule Rule
    {
        get
        {
            lock (_gate)
                return _rule;
        }
        set
        {
            lock (_gate)
                _rule = value;
        }
    }

    /// <summary>Makes the column families that are opened with these options use the filter.</summary>
    public void AddTo(ColumnFamilyOptions options)
    {
        var factory = Native.Instance.rocksdb_compactionfilterfactory_create(
            GCHandle.ToIntPtr(GCHandle.Alloc(this)),
            (nint)(delegate* unmanaged<nint, void>)&DestroyFactory,
            (nint)(delegate* unmanaged<nint, nint, nint>)&CreateFilter,
            (nint)(delegate* unmanaged<nint, byte*>)&Name
        );
        // RocksDB destroys the factory with the last copy of the options.
        Native.Instance.rocksdb_options_set_compaction_filter_factory(options.Handle, factory);
        GC.KeepAlive(options);
    }

    [UnmanagedCallersOnly]
    private static void DestroyFactory(nint self) => GCHandle.FromIntPtr(self).Free();

    /// <returns>0 if no row can be dropped. The compaction then runs without calls.</returns>
    [UnmanagedCallersOnly]
    private static nint CreateFilter(nint self, nint context)
    {
        var rule = ((ExpiryFilter)GCHandle.FromIntPtr(self).Target!).Rule;
        if (rule.Mode == APIVersion.V1 || rule.Before <= 0)
            return 0;
        var copy = (ExpiryRule*)NativeMemory.Alloc((nuint)sizeof(ExpiryRule));
        *copy = rule;
        return Native.Instance.rocksdb_compactionfilter_create(
            (nint)copy,
            (nint)(delegate* unmanaged<ExpiryRule*, void>)&DestroyFilter,
            (nint)(delegate* unmanaged<ExpiryRule*, int, byte*, nuint, byte*, nuint, nint, nint, nint, byte>)&Drops,
            (nint)(delegate* unmanaged<nint, byte*>)&Name
        );
    }

    [UnmanagedCallersOnly]
    private static void DestroyFilter(ExpiryRule* rule) => NativeMemory.Free(rule);

    [UnmanagedCallersOnly]
    private static byte Drops(
        ExpiryRule* rule,
        int level,
        byte* key,
        nuint keyBytes,
        byte* value,
        nuint valueBytes,
        nint newValue,
        nint newBytes,
        nint isChanged
    )
    {
        var engineKey = new ReadOnlySpan<byte>(key, (int)keyBytes);
        var prefix = Keys.DataPrefix(ColumnFamily.Default);
        var isExpired =
            engineKey.StartsWith(prefix)
            && rule->Drops(engineKey[prefix.Length..], new ReadOnlySpan<byte>(value, (int)valueBytes));
        return isExpired ? (byte)1 : (byte)0;
    }

    [UnmanagedCallersOnly]
    private static byte* Name(nint state)
    {
        // The literal is part of the assembly's image, which never moves.
        fixed (byte* name = "TiKvActors.ExpiryFilter\0"u8)
            return name;
    }
}
