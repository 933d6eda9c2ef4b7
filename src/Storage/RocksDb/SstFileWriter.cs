namespace TiKvActors.Storage.RocksDb;

/// <summary>Writes a table file, which <see cref="Database.IngestExternalFile"/> adds to a database. Not thread-safe.</summary>
internal sealed unsafe class SstFileWriter(ColumnFamilyOptions options) : NativeObject(Create(options.Handle))
{
    /// <exception cref="RocksDbException"/>
    public void Open(string file)
    {
        byte* error = null;
        fixed (byte* name = Database.ZeroTerminated(file))
            Native.rocksdb_sstfilewriter_open(Handle, name, &error);
        RocksDbException.ThrowIf(error);
    }

    /// <summary>Adds a row. Its key must be greater than the one before.</summary>
    /// <exception cref="RocksDbException"/>
    public void Put(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        byte* error = null;
        fixed (byte* k = key, v = value)
            Native.rocksdb_sstfilewriter_put(Handle, k, (nuint)key.Length, v, (nuint)value.Length, &error);
        RocksDbException.ThrowIf(error);
    }

    /// <summary>Completes the file and makes it durable.</summary>
    /// <exception cref="RocksDbException"/>
    public void Finish()
    {
        byte* error = null;
        Native.rocksdb_sstfilewriter_finish(Handle, &error);
        RocksDbException.ThrowIf(error);
    }

    protected override void Release(nint handle) => Native.rocksdb_sstfilewriter_destroy(handle);

    private static nint Create(nint options)
    {
        var environment = Native.rocksdb_envoptions_create();
        // Hand the file to the disk piece by piece. One large sync at the end would hold up the journal's syncs.
        Native.rocksdb_envoptions_set_bytes_per_sync(environment, 1 << 20);
        var writer = Native.rocksdb_sstfilewriter_create(environment, options);
        Native.rocksdb_envoptions_destroy(environment);
        return writer;
    }
}
