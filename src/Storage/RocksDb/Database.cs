using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;

namespace TiKvActors.Storage.RocksDb;

/// <summary>
/// An open database. Thread-safe. It can't be used after <see cref="SafeHandle.Dispose()"/>, but its files stay open until its iterators
/// and snapshots are disposed, too.
/// </summary>
internal sealed unsafe class Database : SafeHandle
{
    private readonly Dictionary<string, ColumnFamilyHandle> _families = [];
    private readonly ColumnFamilyHandle _default;
    private readonly nint _readOptions = Native.rocksdb_readoptions_create();
    private readonly nint _writeOptions = Native.rocksdb_writeoptions_create();
    private readonly nint _syncedWriteOptions = Native.rocksdb_writeoptions_create();

    private Database(nint handle, string[] names, nint[] families) : base(0, ownsHandle: true)
    {
        // Without a finalizer, a database that is never disposed stays open. The finalizer could close it during a call.
        GC.SuppressFinalize(this);
        SetHandle(handle);
        Native.rocksdb_writeoptions_set_sync(_syncedWriteOptions, 1);
        for (var i = 0; i < names.Length; i++)
            _families.Add(names[i], new ColumnFamilyHandle(this, families[i]));
        _default = _families["default"];
    }

    public override bool IsInvalid => handle == 0;

    private nint Handle
    {
        get
        {
            ObjectDisposedException.ThrowIf(IsClosed, this);
            return handle;
        }
    }

    /// <param name="families">The names of all column families, including "default".</param>
    /// <exception cref="RocksDbException"/>
    public static Database Open(DbOptions options, string path, ColumnFamilyOptions familyOptions, params string[] families)
    {
        var names = stackalloc byte*[families.Length];
        var optionsOfEach = stackalloc nint[families.Length];
        var handles = new nint[families.Length];
        byte* error = null;
        nint database;
        fixed (byte* p = ZeroTerminated(path), firstName = ZeroTerminated(string.Join('\0', families)))
        fixed (nint* h = handles)
        {
            var name = firstName;
            for (var i = 0; i < families.Length; i++)
            {
                names[i] = name;
                optionsOfEach[i] = familyOptions.Handle;
                name += Encoding.UTF8.GetByteCount(families[i]) + 1;
            }
            database = Native.rocksdb_open_column_families(options.Handle, p, families.Length, names, optionsOfEach, h, &error);
        }
        GC.KeepAlive(options);
        RocksDbException.ThrowIf(error);
        return new Database(database, families, handles);
    }

    public ColumnFamilyHandle GetColumnFamily(string name) => _families[name];

    /// <summary>Returns the value, or null if the key doesn't exist.</summary>
    /// <param name="options">For example a snapshot. They can be used again.</param>
    /// <exception cref="RocksDbException"/>
    public byte[]? Get(ReadOnlySpan<byte> key, ColumnFamilyHandle? family = null, ReadOptions? options = null) =>
        Get(key, static value => value.ToArray(), family, options);

    /// <summary>
    /// Passes the value to <paramref name="read"/> without copying it. Returns the default value (null) if the key doesn't exist.
    /// </summary>
    /// <inheritdoc cref="Get(ReadOnlySpan{byte}, ColumnFamilyHandle?, ReadOptions?)"/>
    public T? Get<T>(
        ReadOnlySpan<byte> key, Func<ReadOnlySpan<byte>, T> read, ColumnFamilyHandle? family = null, ReadOptions? options = null)
    {
        byte* error = null;
        nint found;
        fixed (byte* k = key)
            found = Native.rocksdb_get_pinned_cf(
                Handle, options?.HandleForRead ?? _readOptions, (family ?? _default).Handle, k, (nuint)key.Length, &error);
        RocksDbException.ThrowIf(error);
        if (found == 0)
            return default;
        try
        {
            nuint length;
            var value = Native.rocksdb_pinnableslice_value(found, &length);
            return read(new ReadOnlySpan<byte>(value, checked((int)length)));
        }
        finally
        {
            Native.rocksdb_pinnableslice_destroy(found);
        }
    }

    /// <summary>Writes the whole batch or nothing.</summary>
    /// <param name="sync">True to return only when the batch is durable.</param>
    /// <exception cref="RocksDbException"/>
    public void Write(WriteBatch batch, bool sync = false)
    {
        byte* error = null;
        Native.rocksdb_write(Handle, sync ? _syncedWriteOptions : _writeOptions, batch.Handle, &error);
        RocksDbException.ThrowIf(error);
    }

    /// <summary>Writes the buffered part of the write-ahead log to its file.</summary>
    /// <param name="sync">True to make everything written so far durable.</param>
    /// <exception cref="RocksDbException"/>
    public void FlushWal(bool sync)
    {
        byte* error = null;
        Native.rocksdb_flush_wal(Handle, sync ? (byte)1 : (byte)0, &error);
        RocksDbException.ThrowIf(error);
    }

    /// <summary>Returns an iterator, which doesn't see later writes.</summary>
    /// <param name="options">Belong to the iterator from now on: don't use them again.</param>
    public Iterator NewIterator(ColumnFamilyHandle? family, ReadOptions options)
    {
        var (familyHandle, optionsHandle) = ((family ?? _default).Handle, options.HandleForRead);
        return new Iterator(this, Native.rocksdb_create_iterator_cf(Enter(), optionsHandle, familyHandle), options.Detach());
    }

    public Snapshot CreateSnapshot() => new(this);

    /// <summary>
    /// Adds the rows of a table file, over older rows. The database gets a hard link to the file, or else a copy. So the file may be deleted
    /// afterwards, but never changed.
    /// </summary>
    /// <exception cref="RocksDbException"/>
    public void IngestExternalFile(string file, ColumnFamilyHandle family)
    {
        byte* error = null;
        var options = Native.rocksdb_ingestexternalfileoptions_create();
        Native.rocksdb_ingestexternalfileoptions_set_link_files(options, 1);
        fixed (byte* name = ZeroTerminated(file))
            Native.rocksdb_ingest_external_file_cf(Handle, family.Handle, &name, 1, options, &error);
        Native.rocksdb_ingestexternalfileoptions_destroy(options);
        RocksDbException.ThrowIf(error);
    }

    /// <summary>Returns null if RocksDB doesn't know the property.</summary>
    public string? GetProperty(string name, ColumnFamilyHandle family)
    {
        fixed (byte* n = ZeroTerminated(name))
            return RocksDbException.TakeString(Native.rocksdb_property_value_cf(Handle, family.Handle, n));
    }

    /// <summary>
    /// Estimates the size of the rows in [start, end) from the indexes of the table files, or from samples of the memtables. Doesn't read the rows.
    /// </summary>
    /// <returns>The size in bytes. Table files count as they are on disk, which means compressed.</returns>
    /// <exception cref="RocksDbException"/>
    public ulong ApproximateSize(ColumnFamilyHandle family, ReadOnlySpan<byte> start, ReadOnlySpan<byte> end, SizeOf sizeOf)
    {
        byte* error = null;
        ulong size;
        var (startLength, endLength) = ((nuint)start.Length, (nuint)end.Length);
        fixed (byte* s = start, e = end)
        {
            byte* first = s, last = e;
            Native.rocksdb_approximate_sizes_cf_with_flags(
                Handle, family.Handle, 1, &first, &startLength, &last, &endLength, (byte)sizeOf, &size, &error);
        }
        RocksDbException.ThrowIf(error);
        return size;
    }

    /// <summary>Returns the size of a column family's table files, in bytes.</summary>
    public long TableFileBytes(ColumnFamilyHandle family) =>
        long.Parse(GetProperty("rocksdb.total-sst-files-size", family) ?? "0", CultureInfo.InvariantCulture);

    internal static byte[] ZeroTerminated(string text) => Encoding.UTF8.GetBytes(text + '\0');

    /// <summary>Keeps the database open until <see cref="SafeHandle.DangerousRelease"/>.</summary>
    /// <exception cref="ObjectDisposedException"/>
    internal nint Enter()
    {
        var entered = false;
        DangerousAddRef(ref entered);
        return handle;
    }

    protected override bool ReleaseHandle()
    {
        foreach (var family in _families.Values)
            family.Release();
        Native.rocksdb_close(handle);
        Native.rocksdb_readoptions_destroy(_readOptions);
        Native.rocksdb_writeoptions_destroy(_writeOptions);
        Native.rocksdb_writeoptions_destroy(_syncedWriteOptions);
        return true;
    }
}

/// <summary>The part of a database whose size is estimated.</summary>
internal enum SizeOf : byte
{
    Memtables = 1,
    TableFiles = 2,
}

/// <summary>A column family of an open database.</summary>
internal sealed class ColumnFamilyHandle(Database database, nint handle)
{
    /// <exception cref="ObjectDisposedException">The database is closed.</exception>
    public nint Handle
    {
        get
        {
            ObjectDisposedException.ThrowIf(database.IsClosed, database);
            return handle;
        }
    }

    internal void Release() => Native.rocksdb_column_family_handle_destroy(handle);
}

/// <summary>The state of a database at one moment. Keeps the values that are overwritten later, and the database open.</summary>
internal sealed class Snapshot(Database database) : NativeObject(Native.rocksdb_create_snapshot(database.Enter()))
{
    protected override void Release(nint handle)
    {
        Native.rocksdb_release_snapshot(database.DangerousGetHandle(), handle);
        database.DangerousRelease();
    }
}
