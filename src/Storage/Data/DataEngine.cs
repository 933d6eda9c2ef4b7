using Google.Protobuf;
using RocksDbSharp;
using TiKvActors.Protocol;
using TiKvActors.Storage.Caching;
using TiKvActors.Storage.Engines;
using TiKvActors.Storage.Raw;
using TiKvActors.Storage.Sst;

namespace TiKvActors.Storage.Data;

/// <summary>
/// The rows and states of all regions on a store, in the RocksDB instance under data/, with TiKV's column families.
/// Writes don't wait for disk I/O, because the Raft log can replay them. <see cref="Sync"/> makes everything written so
/// far durable. Thread-safe.
/// </summary>
internal sealed partial class DataEngine : IDataEngine
{
    private readonly EngineRefCount _gate;
    private readonly RocksDb _db;
    private readonly SyncWatermark _watermark;
    private readonly ColumnFamilyHandle[] _families;
    private readonly string _path;
    private readonly Action _confirmOwner;
    private readonly RangeTombstoneCounter _tombstones = new();
    private readonly Lock _syncGate = new();
    private readonly EngineWatchdog _watch;
    private readonly CorruptionMarker _damage;
    private readonly TaskCompletionSource<EngineFailedException> _failed = new(
        TaskCreationOptions.RunContinuationsAsynchronously
    );
    private EngineFailedException? _failure;
    private volatile bool _isClosed;
    private long _writes;
    private long _syncedWrites;
    private long _syncs;

    /// <param name="confirmOwner">Throws if another process has opened the directory.</param>
    internal DataEngine(
        string path,
        string stagingFolder,
        SharedBlockCache cache,
        StoreEnginesOptions options,
        Action confirmOwner
    )
    {
        _confirmOwner = confirmOwner;
        _path = path;
        FailPoints = options.FailPoints;
        _gate = new EngineRefCount($"data engine {path}");
        var settings = options.Settings.Data;
        MaxOpenSstFiles = EngineOptions.MaxOpenSstFiles(settings);
        Staging = new Staging(
            new StagingDisk(stagingFolder, this, settings),
            FailPoints,
            options.Settings.SnapshotChunkBytes
        );
        var families = ColumnFamilies.Physical;
        // After a power failure the unsynced end of the log may be torn. Everything before it is a consistent state,
        // and the peers apply the rest again from the Raft log. If a synced part is missing, the watermark notices.
        LogDamage = WalVerifier.CutAtDamage(path);
        WalVerifier.CreateIfMissing(path);
        var databaseOptions = EngineOptions
            .Database(settings)
            .SetWalRecoveryMode(Recovery.PointInTime)
            .TrackAndVerifyWals();
        _damage = new CorruptionMarker(path);
        var expiry = new ExpiryFilter();
        ColumnFamilyOptions OptionsOf(ColumnFamily family)
        {
            var familyOptions = EngineOptions.DataFamily(family, settings, cache);
            expiry.AddTo(familyOptions);
            return familyOptions.SetDisableAutoCompactions(_damage.ExistedAtOpen ? 1 : 0);
        }

        _db = EngineOptions.Open(
            databaseOptions.WithoutPreallocation(),
            path,
            OptionsOf(ColumnFamily.Default),
            families.Except([ColumnFamily.Default]).Select(family => (ColumnFamilies.NameOf(family), OptionsOf(family)))
        );
        try
        {
            _watermark = new SyncWatermark(_db, path);
        }
        catch
        {
            _db.Dispose();
            throw;
        }
        if (_damage.ExistedAtOpen)
            Native.Instance.rocksdb_disable_manual_compaction(_db.Handle);
        _watch = new EngineWatchdog(options.Settings.DataWriteTimeout, options.Time, age =>
            Fail(
                new EngineFailedException(
                    $"a write to the data engine {path} has taken {age.TotalSeconds:0.#} s "
                        + $"(limit {options.Settings.DataWriteTimeout.TotalSeconds:0.#} s): the disk may hang",
                    null
                )
            )
        );
        // The rows of the meta group are in the default CF, too.
        _families =
        [
            .. families.Append(ColumnFamily.Default).Select(f => _db.GetColumnFamily(ColumnFamilies.NameOf(f))),
        ];
        Files = new EngineFiles(_db, _gate, path, [.. families.Select(Handle)]);
        Counters = new EngineCounters(
            _db,
            _gate,
            databaseOptions,
            [.. families.Select(f => (ColumnFamilies.NameOf(f), Handle(f)))]
        );
        Backlog = new CompactionBacklog(path, Counters);
        Space = new SstGarbageScanner(this, expiry);
        Pins = new PinnedSnapshots(this, options.Time);
        Records = new RecordCache(options.Settings.RecordCacheBytes ?? cache.CapacityBytes / 2, cache.Lend);
    }

    public Staging Staging { get; }

    public EngineFiles Files { get; }

    /// <summary>The number of SST files that the engine may keep open. Reads must reopen any others.</summary>
    public int MaxOpenSstFiles { get; }

    public EngineCounters Counters { get; }

    public SstGarbageScanner Space { get; }

    public PinnedSnapshots Pins { get; }

    public RecordCache Records { get; }

    /// <summary>Monitors the gets and cursors that may wait for the disk.</summary>
    public ReadWatchdog Reads { get; } = new();

    /// <summary>How long the oldest running write or sync has taken so far; zero if none.</summary>
    public TimeSpan Stall => _watch.OldestCall;

    /// <summary>
    /// Completes with the first write that fails or times out. From then on every write fails. The store has to close
    /// and reopen its engines and recover every peer.
    /// </summary>
    public Task<EngineFailedException> Failed => _failed.Task;

    /// <summary>
    /// Completes with a description when an SST file is found to be damaged, or immediately if that was before the
    /// engine was opened. The engine then compacts no more, so that it can still be written. Only reads of the damaged
    /// blocks fail.
    /// </summary>
    public Task<string> Damaged => _damage.Found;

    /// <summary>The result of <see cref="Damaged"/>; null while no damage is known.</summary>
    public string? Damage => _damage.Description;

    /// <summary>The number of batches written since the engine was opened.</summary>
    public long Writes => Volatile.Read(ref _writes);

    /// <summary>The number of times that <see cref="Sync"/> has synced the disk since the engine was opened.</summary>
    public long Syncs => Volatile.Read(ref _syncs);

    /// <summary>
    /// Describes the first damage in the log when it was opened; null if the whole log could be read.
    /// </summary>
    internal WalDamage? LogDamage { get; }

    public FailPoints FailPoints { get; }

    /// <summary>
    /// Returns an empty batch for <see cref="Write"/>. Dispose it, or reuse it after <see cref="DataBatch.Clear"/>.
    /// </summary>
    public DataBatch NewBatch() => new(this);

    /// <summary>
    /// Writes the whole batch or nothing. The changes are visible immediately, but durable only after the next
    /// <see cref="Sync"/>.
    /// </summary>
    /// <exception cref="RocksDbException">The disk failed. The peer must stop.</exception>
    /// <exception cref="EngineFailedException">An earlier write failed.</exception>
    public void Write(DataBatch batch) =>
        Change(() =>
        {
            FailPoints.Hit(FailPoints.DataWrite);
            var deleted =
                batch.DeletedRanges.Count == 0
                    ? null
                    : batch.DeletedRanges.ConvertAll(r => Space.Measure(r.Family, r.Start, r.End));
            WriteThroughCache(batch);
            deleted?.ForEach(Space.NoteDeleted);
            Interlocked.Increment(ref _writes);
            FailPoints.Hit(FailPoints.DataWritten);
            foreach (var (family, start, end) in batch.DeletedRanges)
            {
                if (_tombstones.Add(family, start.Length + end.Length))
                    BeginFlush(family);
            }
        });

    private void WriteThroughCache(DataBatch batch)
    {
        using var change = Records.BeginChange(batch.Changes);
        try
        {
            _db.Write(batch.Writes);
        }
        catch
        {
            change.Fail();
            throw;
        }
    }

    private void BeginFlush(ColumnFamily family)
    {
        var options = new FlushOptions().SetWaitForFlush(false);
        // Otherwise RocksDB would wait until another file can't slow down writes.
        Native.Instance.rocksdb_flushoptions_set_allow_write_stall(options.Handle, 1);
        Native.Instance.rocksdb_flush_cf(_db.Handle, options.Handle, Handle(family).Handle);
        GC.KeepAlive(options);
    }

    /// <summary>Makes everything written before the call durable. Concurrent calls share one sync.</summary>
    /// <exception cref="RocksDbException">
    /// The disk failed, and it is unknown what is durable. The peer must stop.
    /// </exception>
    /// <exception cref="EngineFailedException">An earlier write failed.</exception>
    public void Sync() =>
        Change(() =>
        {
            var wanted = Volatile.Read(ref _writes);
            lock (_syncGate)
            {
                if (_syncedWrites >= wanted)
                    return;
                var covered = Volatile.Read(ref _writes);
                FailPoints.Hit(FailPoints.DataSync);
                using var stamp = new WriteBatch();
                _watermark.Stamp(stamp);
                _db.Write(stamp);
                _db.SyncWal();
                _watermark.Raise();
                _syncedWrites = covered;
                Interlocked.Increment(ref _syncs);
            }
        });

    /// <summary>
    /// Returns a snapshot of the current state, which later writes don't change. Dispose it soon: it keeps old values
    /// on the disk, and the engine open.
    /// </summary>
    /// <param name="onlyMemory">
    /// Set it on threads that must not block: a read that would need the disk throws an exception instead.
    /// </param>
    public DataSnapshot NewSnapshot(bool onlyMemory = false)
    {
        _gate.Enter();
        try
        {
            return new DataSnapshot(this, onlyMemory);
        }
        catch
        {
            _gate.Exit();
            throw;
        }
    }

    IDataBatch IDataEngine.NewBatch() => NewBatch();

    void IDataEngine.Write(IDataBatch batch) => Write((DataBatch)batch);

    IDataSnapshot IDataEngine.NewSnapshot() => NewSnapshot();

    /// <summary>
    /// Returns a RocksDB property such as rocksdb.stats or rocksdb.estimate-num-keys; null if RocksDB doesn't know it.
    /// </summary>
    public string? GetProperty(string name, ColumnFamily family = ColumnFamily.Default)
    {
        using var scope = _gate.EnterScope();
        return _db.GetProperty(name, Handle(family));
    }

    internal RocksDb Db => _db;

    internal EngineRefCount Gate => _gate;

    internal CompactionBacklog Backlog { get; }

    /// <inheritdoc cref="EngineWatchdog.Restart"/>
    internal void RestartTimeouts() => _watch.Restart();

    /// <exception cref="ObjectDisposedException">The engine is closed. A batch can outlive it.</exception>
    internal ColumnFamilyHandle Handle(ColumnFamily family)
    {
        ObjectDisposedException.ThrowIf(_isClosed, this);
        return _families[(int)family];
    }

    internal string NameOf(ColumnFamily family) => $"{_path} ({ColumnFamilies.NameOf(family)})";

    /// <summary>
    /// Ingests the rows of SST files in one step, over older rows. The files stay, so that this can be retried after a
    /// crash. The timeout for writes doesn't apply, because a large file takes long. Concurrent writes still detect a
    /// disk that hangs.
    /// </summary>
    /// <param name="region">Its range must contain all rows of the files.</param>
    internal void Ingest(ColumnFamily family, Protocol.Metapb.Region region, params string[] files)
    {
        using var paths = new NativePaths(files);
        using var change = Records.BeginChange(ChangedRows.In(family, region));
        Change(
            () =>
                Native.Instance.rocksdb_ingest_external_file_cf(
                    _db.Handle,
                    Handle(family).Handle,
                    paths.Pointers,
                    (nuint)files.Length,
                    EngineOptions.IngestByLink.Handle
                ),
            isWatched: false
        );
    }

    /// <summary>Records the error of a read, which may have encountered a damaged SST file.</summary>
    internal void NoteReadError(RocksDbException error)
    {
        if (_damage.IsAboutTable(error))
            _damage.Add(error, StopCompactions);
    }

    private void StopCompactions()
    {
        Native.Instance.rocksdb_disable_manual_compaction(_db.Handle);
        foreach (var family in ColumnFamilies.Physical)
            Native.Instance.rocksdb_set_options_cf(
                _db.Handle,
                Handle(family).Handle,
                1,
                ["disable_auto_compactions"],
                ["true"]
            );
    }

    internal void WriteIdentity(StoreIdentity identity)
    {
        using var batch = NewBatch();
        batch.PutLocal(ColumnFamily.Default, Keys.StoreIdentity, identity);
        Write(batch);
        Sync();
    }

    internal StoreIdentity? ReadIdentity() => ReadLocal(ColumnFamily.Default, Keys.StoreIdentity, StoreIdentity.Parser);

    internal void Close(TimeSpan timeout)
    {
        Pins.Dispose();
        if (!_gate.Close(timeout))
            return;
        _isClosed = true;
        _watch.Dispose();
        Reads.Dispose();
        Records.Dispose();
        _watermark.Dispose();
        // Sync the log, so that even a power failure right after closing loses no writes.
        try
        {
            if (Volatile.Read(ref _failure) is null)
                _db.SyncWal();
        }
        finally
        {
            _db.Dispose();
        }
    }

    internal void Fail(EngineFailedException failure)
    {
        if (Interlocked.CompareExchange(ref _failure, failure, null) is null)
            _failed.TrySetResult(failure);
    }

    private void ConfirmOwner()
    {
        try
        {
            _confirmOwner();
        }
        catch (Exception e) when (e is StorageException or IOException or UnauthorizedAccessException)
        {
            Fail(new EngineFailedException($"the data engine {_path} cannot write: {e.Message}", e));
        }
    }

    private void Change(Action change, bool isWatched = true)
    {
        _gate.Enter();
        var call = isWatched ? _watch.Begin() : 0;
        try
        {
            ConfirmOwner();
            if (Volatile.Read(ref _failure) is { } failure)
                throw new EngineFailedException(failure.Message, failure);
            change();
        }
        catch (RocksDbException e) when (_damage.IsAboutTable(e) && !_damage.ExistedAtOpen)
        {
            // A compaction has encountered the damage. Without compactions the engine works again once it is reopened,
            // so the failure has no cause that would count as damage: that would stop the store, and blame the replica
            // that happens to write.
            _damage.Add(e, stopCompactions: () => { });
            var failure = new EngineFailedException(
                $"a compaction of the data engine {_path} failed: {e.Message}",
                null
            );
            Fail(failure);
            throw failure;
        }
        catch (RocksDbException e)
        {
            Fail(new EngineFailedException($"a write to the data engine {_path} failed: {e.Message}", e));
            throw;
        }
        finally
        {
            _watch.End(call);
            _gate.Exit();
        }
    }

    private T? ReadLocal<T>(ColumnFamily family, ReadOnlySpan<byte> key, MessageParser<T> parser)
        where T : class, IMessage<T>, new()
    {
        using var scope = _gate.EnterScope();
        try
        {
            return _db.Get(key, new RecordReader<T>(NameOf(family), key.ToArray(), parser), Handle(family));
        }
        catch (RocksDbException e)
        {
            NoteReadError(e);
            throw;
        }
    }
}
