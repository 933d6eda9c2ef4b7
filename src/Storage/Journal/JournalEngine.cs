using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using Google.Protobuf;
using RocksDbSharp;
using TiKvActors.Protocol;
using TiKvActors.Storage.Engines;

namespace TiKvActors.Storage.Journal;

/// <summary>
/// The journal of a store: the events and snapshots of all its persistent actors, in the RocksDB instance under raft/.
/// Every write is synced, and concurrent writes share one sync (<see cref="GroupCommit"/>). Thread-safe. Reads may
/// block on disk I/O.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "The store that opened it closes it, with a time limit: Close.")]
internal sealed partial class JournalEngine
{
    /// <summary>
    /// The fail point after a batch is durable, before its callers or other nodes can learn of it. A test that
    /// simulates a crash in a running process holds the writer here. The simulation has no such moment, so it is not
    /// among the <see cref="FailPoints"/>.
    /// </summary>
    private const string WrittenFailPoint = "journal-written";

    private readonly EngineRefCount _gate;
    private readonly RocksDb _db;
    private readonly SyncWatermark _watermark;
    private readonly GroupCommit _commits;
    private readonly string _path;
    private readonly FailPoints _failPoints;
    private readonly TaskCompletionSource<EngineFailedException> _failed = new(
        TaskCreationOptions.RunContinuationsAsynchronously
    );

    // Ids are registered under the lock of the group commit, in the batch of the id's first record. Reads need no lock.
    private readonly ConcurrentDictionary<string, ulong> _numbers = new();
    private readonly ConcurrentDictionary<ulong, JournalSequenceBounds> _heads = new();
    private ulong _lastNumber;

    /// <summary>The numbers of the ids that were purged, and whose events may still be in SST files.</summary>
    private readonly ConcurrentQueue<ulong> _purged = new();

    /// <param name="confirmOwner">Throws if another process has opened the directory.</param>
    internal JournalEngine(string path, SharedBlockCache cache, StoreEnginesOptions options, Action confirmOwner)
    {
        _path = path;
        _failPoints = options.FailPoints;
        _gate = new EngineRefCount($"journal {path}");
        var settings = options.Settings.Raft;
        // Every write was synced, so only the last record can be torn. Damage before it is an error, and must not be
        // taken for the end of the log.
        LogDamage = WalVerifier.CutTornEnd(path);
        var databaseOptions = EngineOptions.Database(settings).SetWalRecoveryMode(Recovery.AbsoluteConsistency);
        // An event belongs right after the last one of its persistence id, so the write buffer need not search for its
        // place.
        var familyOptions = EngineOptions.Family(settings, cache).SetInsertHintPrefix(Keys.JournalPrefixBytes);
        // A compaction reserves the space for a whole file in advance, also on a disk that is almost full.
        familyOptions.SetTargetFileSizeBase((ulong)settings.WriteBufferBytes);
        _db = EngineOptions.Open(databaseOptions, path, familyOptions);
        try
        {
            LoadNumbers();
            _watermark = new SyncWatermark(_db, path);
            History = BeginIncarnation();
        }
        catch
        {
            _watermark?.Dispose();
            _db.Dispose();
            throw;
        }
        Files = new EngineFiles(_db, _gate, path, [_db.GetDefaultColumnFamily()]);
        Counters = new EngineCounters(_db, _gate, databaseOptions, [("default", _db.GetDefaultColumnFamily())]);
        Backlog = new CompactionBacklog(path, Counters);
        ReplayChunkEvents = options.Settings.ReplayChunkEvents;
        _commits = new GroupCommit(
            $"journal {Path.GetFileName(Path.GetDirectoryName(path))}",
            batch =>
            {
                _failPoints.Hit(FailPoints.JournalCommit);
                confirmOwner();
                WriteDurably(batch);
                // The process may have been paused during the write, whose file a new owner has replaced.
                confirmOwner();
                _failPoints.Hit(WrittenFailPoint);
                History.Advance(_watermark.Number);
            },
            failure => _failed.TrySetResult(failure),
            options.Settings.JournalWriteTimeout,
            options.Time
        );
    }

    internal RocksDb Db => _db;

    internal JournalIncarnations History { get; }

    internal CompactionBacklog Backlog { get; }

    /// <summary>
    /// Completes with the first write that fails or times out. From then on every write fails. The store has to close
    /// and reopen its engines and recover every peer.
    /// </summary>
    public Task<EngineFailedException> Failed => _failed.Task;

    public JournalStatistics Statistics =>
        _commits.Counters with
        {
            Syncs = Counters.ReadTickers("rocksdb.wal.synced")[0],
        };

    /// <inheritdoc cref="GroupCommit.Stall"/>
    public TimeSpan Stall => _commits.Stall;

    public EngineFiles Files { get; }

    public EngineCounters Counters { get; }

    /// <summary>
    /// Describes the torn tail that was cut off the log when it was opened; null if the log was complete.
    /// </summary>
    internal WalDamage? LogDamage { get; }

    public int ReplayChunkEvents { get; }

    /// <summary>Completes when everything submitted before is durable.</summary>
    public Task WhenDurable() => _commits.WhenDurable();

    /// <summary>
    /// Estimates the bytes that deleted events take in SST files. Counts only the persistence ids that were used since
    /// the engine was opened. Blocks on disk I/O. Not for concurrent calls.
    /// </summary>
    public long EstimateGarbage()
    {
        var bytes = _heads
            .Where(h => h.Value.DeletedTo > 0)
            .Sum(h => SizeOf(h.Key, Keys.Event(h.Key, h.Value.DeletedTo + 1)));
        for (var left = _purged.Count; left > 0 && _purged.TryDequeue(out var number); left--)
        {
            var size = SizeOf(number, Keys.Event(number + 1, 0));
            if (size > 0)
            {
                bytes += size;
                _purged.Enqueue(number);
            }
        }

        return bytes;

        long SizeOf(ulong number, byte[] end) =>
            Files.SizeOf(_db.GetDefaultColumnFamily(), Keys.Event(number, 0), end, SizeApproximationFlags.IncludeFiles);
    }

    /// <summary>Compacts the whole journal.</summary>
    /// <inheritdoc cref="EngineFiles.Compact"/>
    public bool Compact(Func<bool> mustStop) =>
        Files.Compact(_db.GetDefaultColumnFamily(), Keys.JournalStart, Keys.JournalEnd, mustStop);

    /// <inheritdoc cref="GroupCommit.RestartTimeout"/>
    internal void RestartTimeout() => _commits.RestartTimeout();

    internal void WriteIdentity(StoreIdentity identity)
    {
        using var batch = new WriteBatch();
        batch.Put(Keys.StoreIdentity, identity.ToByteArray());
        using var scope = _gate.EnterScope();
        _db.Write(batch, EngineOptions.SyncedWrite);
    }

    internal StoreIdentity? ReadIdentity()
    {
        using var scope = _gate.EnterScope();
        return _db.Get(
            Keys.StoreIdentity,
            new RecordReader<StoreIdentity>(_path, Keys.StoreIdentity.ToArray(), StoreIdentity.Parser)
        );
    }

    internal void Close(TimeSpan timeout)
    {
        if (!_commits.Close(timeout))
            throw new StorageException(
                $"journal {_path} cannot be closed: "
                    + $"a write to the disk has not ended within {timeout.TotalSeconds:0.#} s"
            );
        if (!_gate.Close(timeout))
            return;
        _commits.Dispose();
        _watermark.Dispose();
        _db.Dispose();
    }

    private void WriteDurably(WriteBatch batch)
    {
        _watermark.Stamp(batch);
        _db.Write(batch, EngineOptions.SyncedWrite);
        _watermark.Raise();
    }

    private JournalIncarnations BeginIncarnation()
    {
        var first = new JournalPosition
        {
            Incarnation = (ulong)Random.Shared.NextInt64(1, long.MaxValue),
            Number = _watermark.Number + 1,
        };
        using var batch = new WriteBatch();
        batch.Put(Keys.Incarnation(first.Number), first.ToByteArray());
        WriteDurably(batch);

        var firstWrites = new List<JournalPosition>();
        using var iterator = _db.NewRangeIterator(Keys.IncarnationsStart, Keys.IncarnationsEnd);
        for (iterator.SeekToFirst(); iterator.ValidOrThrow(); iterator.Next())
            firstWrites.Add(
                iterator.Value(new RecordReader<JournalPosition>(_path, iterator.Key(), JournalPosition.Parser))
            );
        return new JournalIncarnations(firstWrites);
    }

    private void LoadNumbers()
    {
        using var iterator = _db.NewRangeIterator(Keys.PersistenceIdsStart, Keys.PersistenceIdsEnd);
        for (iterator.SeekToFirst(); iterator.ValidOrThrow(); iterator.Next())
        {
            var number = JournalRecordCodec.DecodeNumber(_path, iterator.GetKeySpan(), iterator.GetValueSpan());
            _numbers[Keys.PersistenceIdOf(iterator.GetKeySpan())] = number;
            _lastNumber = Math.Max(_lastNumber, number);
        }
    }
}
