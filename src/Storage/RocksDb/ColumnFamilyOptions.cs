namespace TiKvActors.Storage.RocksDb;

internal enum Compression
{
    No = 0,
    Lz4 = 4,
    Zstd = 7,
}

/// <summary>
/// Options of a column family or a table file; see RocksDB's <c>ColumnFamilyOptions</c>. They can be disposed once the database is open or
/// the writer exists.
/// </summary>
internal sealed unsafe class ColumnFamilyOptions() : NativeObject(Native.rocksdb_options_create())
{
    /// <param name="options">Copied, so they can be disposed.</param>
    public ColumnFamilyOptions SetBlockBasedTableFactory(BlockBasedTableOptions options)
    {
        Native.rocksdb_options_set_block_based_table_factory(Handle, options.Handle);
        return this;
    }

    public ColumnFamilyOptions SetWriteBufferSize(long bytes)
    {
        Native.rocksdb_options_set_write_buffer_size(Handle, (nuint)bytes);
        return this;
    }

    public ColumnFamilyOptions SetMaxWriteBufferNumber(int value)
    {
        Native.rocksdb_options_set_max_write_buffer_number(Handle, value);
        return this;
    }

    /// <summary>Makes write buffers remember the last insertion for each prefix of this length, and search for the next one's place from there.</summary>
    /// <exception cref="RocksDbException"/>
    public ColumnFamilyOptions SetInsertHintPrefix(int bytes)
    {
        // The C API has no function for this option.
        byte* error = null;
        fixed (byte* text = Database.ZeroTerminated($"memtable_insert_with_hint_prefix_extractor=rocksdb.FixedPrefix.{bytes}"))
            Native.rocksdb_get_options_from_string(Handle, text, Handle, &error);
        RocksDbException.ThrowIf(error);
        return this;
    }

    public ColumnFamilyOptions SetLevelCompactionDynamicLevelBytes(bool value)
    {
        Native.rocksdb_options_set_level_compaction_dynamic_level_bytes(Handle, value ? (byte)1 : (byte)0);
        return this;
    }

    public ColumnFamilyOptions SetCompression(Compression compression)
    {
        Native.rocksdb_options_set_compression(Handle, (int)compression);
        return this;
    }

    public ColumnFamilyOptions SetCompressionPerLevel(params ReadOnlySpan<Compression> levels)
    {
        fixed (Compression* first = levels)
            Native.rocksdb_options_set_compression_per_level(Handle, (int*)first, (nuint)levels.Length);
        return this;
    }

    protected override void Release(nint handle) => Native.rocksdb_options_destroy(handle);
}

/// <summary>Options of table files; see RocksDB's <c>BlockBasedTableOptions</c>.</summary>
internal sealed class BlockBasedTableOptions() : NativeObject(Native.rocksdb_block_based_options_create())
{
    public BlockBasedTableOptions SetBlockSize(int bytes)
    {
        Native.rocksdb_block_based_options_set_block_size(Handle, (nuint)bytes);
        return this;
    }

    public BlockBasedTableOptions SetFormatVersion(int value)
    {
        Native.rocksdb_block_based_options_set_format_version(Handle, value);
        return this;
    }

    public BlockBasedTableOptions SetBlockCache(Cache cache)
    {
        Native.rocksdb_block_based_options_set_block_cache(Handle, cache.Handle);
        GC.KeepAlive(cache);
        return this;
    }

    public BlockBasedTableOptions SetBloomFilter(int bitsPerKey)
    {
        Native.rocksdb_block_based_options_set_filter_policy(Handle, Native.rocksdb_filterpolicy_create_bloom_full(bitsPerKey));
        return this;
    }

    protected override void Release(nint handle) => Native.rocksdb_block_based_options_destroy(handle);
}

/// <summary>
/// A cache for blocks of table files. Databases that use it keep it alive. Released by the garbage collector, because databases and their
/// owners share it.
/// </summary>
internal sealed class Cache(long capacityBytes) : NativeObject(Native.rocksdb_cache_create_lru((nuint)capacityBytes))
{
    ~Cache() => Dispose();

    public long GetUsage()
    {
        var usage = (long)Native.rocksdb_cache_get_usage(Handle);
        GC.KeepAlive(this);
        return usage;
    }

    protected override void Release(nint handle) => Native.rocksdb_cache_destroy(handle);
}
