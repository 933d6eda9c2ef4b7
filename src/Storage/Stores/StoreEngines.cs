using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Engines;
using TiKvActors.Storage.Journal;

namespace TiKvActors.Storage.Stores;

/// <summary>
/// The two engines in a store's directory, <see cref="Data"/> and <see cref="Journal"/>, which are opened and closed
/// together. Thread-safe. Most members block on disk I/O, so don't call them from actors on a shared dispatcher.
/// </summary>
internal sealed class StoreEngines : IDisposable
{
    /// <summary>
    /// The format version of the directories that this binary reads and writes. Changes of formats after the first
    /// release raise the <see cref="ClusterVersion"/> instead.
    /// </summary>
    public const uint FormatVersion = 5;

    /// <summary>The longest timeout that threads support, about 24 days.</summary>
    private static readonly TimeSpan _noTimeout = TimeSpan.FromMilliseconds(int.MaxValue);

    private readonly StoreDirectory _directory;
    private readonly Lock _identityGate = new();
    private readonly Lock _syncPositionsGate = new();
    private readonly ObservedPositionsFile _positions;
    private readonly TimeProvider _time;
    private readonly long _openedAt;
    private readonly TimeSpan _support;
    private readonly TimeSpan _formerSupport;
    private volatile StoreIdentity _identity;
    private bool _disposed;

    private StoreEngines(StoreDirectory directory, StoreIdentity identity, StoreEnginesOptions options)
    {
        _directory = directory;
        _identity = identity;
        _time = options.Time;
        _openedAt = _time.GetTimestamp();
        _support = options.Support;
        _formerSupport = TimeSpan.FromMilliseconds(identity.SupportMillis);
        Settings = options.Settings;
        var cache = options.BlockCache ?? new SharedBlockCache(options.Settings.BlockCacheBytes);
        Data = DiskErrors.TranslateErrors(directory.Data, () =>
            new DataEngine(directory.Data, directory.Staging, cache, options, directory.Owner.Confirm)
        );
        try
        {
            Journal = DiskErrors.TranslateErrors(directory.Raft, () =>
                new JournalEngine(directory.Raft, cache, options, directory.Owner.Confirm)
            );
            _positions = new ObservedPositionsFile(directory.PositionsFile, Journal.History);
        }
        catch
        {
            Journal?.Close(Settings.CloseTimeout);
            Data.Close(Settings.CloseTimeout);
            throw;
        }

        directory.Owner.Lost.Register(Abandon);
    }

    public string Directory => _directory.Root;

    /// <summary>Not null once another process has opened the directory. The engines have then failed.</summary>
    public string? LossReason => _directory.Owner.LossReason;

    /// <summary>
    /// Describes the ends of logs that could not be read when the engines were opened. A power failure or a bad disk
    /// leaves them. No acknowledged write is lost.
    /// </summary>
    public IReadOnlyList<string> LogDamages =>
        new[]
        {
            Journal.LogDamage is { } torn
                ? $"{torn.File} ended in a write that was never acknowledged (offset {torn.Offset} "
                    + $"of {torn.FileBytes}: {torn.What}): it was cut off"
                : null,
            Data.LogDamage is { } damage
                ? $"{damage.File} cannot be read beyond offset {damage.Offset} of {damage.FileBytes} ({damage.What}): "
                    + "the Raft logs restore its writes"
                : null,
        }
            .OfType<string>()
            .ToArray();

    /// <summary>
    /// How much longer other stores may rely on the heartbeats of earlier processes. Negative afterwards.
    /// </summary>
    public TimeSpan FormerSupportLeft => _formerSupport - _time.GetElapsedTime(_openedAt);

    public StorageSettings Settings { get; }

    public DataEngine Data { get; }

    public JournalEngine Journal { get; }

    /// <summary>
    /// What this node has seen of other nodes' journals. A restart finds it as of the last
    /// <see cref="SaveSyncPositions"/>.
    /// </summary>
    public LostWriteDetector LostWriteDetector => _positions.LostWriteDetector;

    /// <summary>The bytes in both engines' SST files and write buffers. The buffers represent the WALs.</summary>
    public long UsedBytes =>
        Data.Files.TableBytes + Data.Files.BufferedBytes + Journal.Files.TableBytes + Journal.Files.BufferedBytes;

    /// <summary>
    /// A copy of the identity of the store that owns the directory; null until <see cref="SetIdent"/>.
    /// </summary>
    public StoreIdent? Ident
    {
        get
        {
            lock (_identityGate)
                return _identity.Ident?.Clone();
        }
    }

    /// <summary>Returns whether the directory has ever held a store, damaged or not.</summary>
    public static bool Exist(string path) => StoreDirectory.HasIdentity(path);

    /// <summary>
    /// Returns the identity of the store that owns a directory, without opening it. Null if the directory is missing or
    /// has no owner yet.
    /// </summary>
    /// <exception cref="CorruptionException"/>
    public static StoreIdent? PeekIdent(string path) => StoreDirectory.ReadIdentity(path)?.Ident;

    /// <summary>
    /// Returns the meta group membership in a directory, without opening it. Null if the directory is missing or
    /// doesn't belong to a member.
    /// </summary>
    /// <exception cref="CorruptionException"/>
    public static MetaMembership? PeekMetaMembership(string path) => StoreDirectory.ReadMeta(path);

    /// <exception cref="CorruptionException"/>
    /// <exception cref="StaleDirectoryException"/>
    /// <exception cref="StorageException">
    /// The directory is in use, belongs to another store, or needs another program; or the disk failed, or is full.
    /// </exception>
    public static StoreEngines Open(string path, StoreEnginesOptions? options = null) =>
        DiskErrors.TranslateErrors(path, () =>
            OpenLocked(StoreDirectory.Lock(path), options ?? new StoreEnginesOptions())
        );

    private static StoreEngines OpenLocked(StoreDirectory directory, StoreEnginesOptions options)
    {
        StoreEngines? engines = null;
        try
        {
            directory.ThrowIfStale();
            var identity = ReadOrCreateIdentity(directory, options.Program);
            Check(directory.Root, identity.Ident, options.Expected);
            engines = new StoreEngines(directory, identity, options);
            // Make the directories' names durable, so that a power failure can't remove them with the writes that are
            // acknowledged from now on.
            DurableFile.SyncDirectory(directory.Root);
            engines.CheckCopies();
            engines.RaiseClusterVersion(options.Program.Assumed);
            engines.RecordSupport();
            return engines;
        }
        catch
        {
            engines?.CloseEngines(options.Settings.CloseTimeout);
            directory.Dispose();
            throw;
        }
    }

    /// <summary>
    /// Assigns the directory to a store, durably. Calling it again with the same identity changes nothing.
    /// </summary>
    /// <exception cref="StorageException">The directory already belongs to another store.</exception>
    public void SetIdent(StoreIdent ident)
    {
        if (ident.ClusterId == 0 || ident.StoreId == 0)
            throw new ArgumentException(
                $"cluster id {ident.ClusterId} and store id {ident.StoreId} must not be 0",
                nameof(ident)
            );
        lock (_identityGate)
        {
            if (_identity.Ident is not null)
            {
                Check(
                    Directory,
                    _identity.Ident,
                    new ExpectedIdentity(ident.ClusterId, ident.StoreId, ident.ApiVersion)
                );
                return;
            }
            // Write the copies in the engines first: once the identity file names a store, both engines must agree with
            // it.
            var identity = new StoreIdentity(_identity) { Ident = ident.Clone() };
            Data.WriteIdentity(identity);
            Journal.WriteIdentity(identity);
            SaveIdentity(identity);
        }
    }

    /// <summary>
    /// The kind of keys in the cluster, raw or transactional. Known only in API mode V1, after the store has learned of
    /// the first write. Never blocks.
    /// </summary>
    public KeyKind KeyKind => _identity.KeyKind;

    /// <summary>Stores the kind of keys; durable on return. Setting the same kind again changes nothing.</summary>
    /// <exception cref="StorageException">The other kind is already set.</exception>
    public void SetKeyKind(KeyKind kind)
    {
        lock (_identityGate)
        {
            if (_identity.KeyKind == kind)
                return;
            if (_identity.KeyKind != KeyKind.Unknown)
                throw Mismatch(Directory, "kind of keys", NameOf(_identity.KeyKind), NameOf(kind));
            // Only the identity file contains the kind of keys. The copies in the engines only say which store owns
            // them.
            SaveIdentity(new StoreIdentity(_identity) { KeyKind = kind });
        }
    }

    /// <summary>
    /// The cluster version that a program must support to open the directory; 0 if none is known yet.
    /// </summary>
    public uint ClusterVersion
    {
        get
        {
            lock (_identityGate)
                return _identity.ClusterVersion;
        }
    }

    /// <summary>Stores a higher cluster version; durable on return.</summary>
    /// <exception cref="IOException"/>
    public void RaiseClusterVersion(uint version)
    {
        lock (_identityGate)
        {
            if (version <= _identity.ClusterVersion)
                return;
            SaveIdentity(new StoreIdentity(_identity) { ClusterVersion = version });
        }
    }

    /// <summary>
    /// The directory's membership in the meta group; null if it doesn't belong to a member. Blocks on disk I/O.
    /// </summary>
    /// <exception cref="CorruptionException"/>
    public MetaMembership? MetaMembership => _directory.ReadMeta();

    /// <summary>Stores the membership in the meta group; durable on return.</summary>
    public void SetMetaMembership(MetaMembership membership) => _directory.WriteMeta(membership);

    /// <summary>
    /// Stores what <see cref="LostWriteDetector"/> has seen, and the lengths of both MANIFESTs; durable on return.
    /// </summary>
    /// <exception cref="IOException"/>
    public void SaveSyncPositions()
    {
        lock (_syncPositionsGate)
        {
            _positions.Save();
            ManifestTruncationDetector.Raise(_directory.Data);
            ManifestTruncationDetector.Raise(_directory.Raft);
            RecordSupport();
        }
    }

    /// <summary>
    /// Persists the duration of this process's liveness support for the next process, unless a longer one may still be
    /// in use.
    /// </summary>
    private void RecordSupport()
    {
        var millis = (long)Math.Ceiling(_support.TotalMilliseconds);
        lock (_identityGate)
        {
            if (millis == _identity.SupportMillis || FormerSupportLeft > _support)
                return;
            SaveIdentity(new StoreIdentity(_identity) { SupportMillis = millis });
        }
    }

    /// <summary>Makes every later <see cref="Open"/> fail with this exception's message; durable on return.</summary>
    /// <exception cref="IOException"/>
    public void MarkStale(StaleDirectoryException reason) => _directory.MarkStale(reason.Message);

    /// <summary>
    /// Waits for running reads and writes, then closes the engines. If it throws, it may be called again.
    /// </summary>
    /// <exception cref="StorageException">
    /// A read or a write has not ended in time. The directory stays locked.
    /// </exception>
    public void Dispose() => Close(Settings.CloseTimeout);

    /// <summary>
    /// Closes like <see cref="Dispose"/>, for a caller that will not retry. If a read or a write does not end in time,
    /// a background thread waits for it. The directory can be opened again as soon as that read or write has ended.
    /// </summary>
    public void CloseEventually()
    {
        try
        {
            Dispose();
        }
        catch (StorageException)
        {
            new Thread(() => Close(_noTimeout)) { IsBackground = true, Name = $"closing {Directory}" }.Start();
        }
    }

    private void Abandon()
    {
        Journal.Files.Abandon();
        Data.Files.Abandon();
        Data.Fail(new EngineFailedException(LossReason!, null));
    }

    private void SaveIdentity(StoreIdentity identity)
    {
        _directory.Owner.Confirm();
        _directory.WriteIdentity(identity);
        _identity = identity;
    }

    private void Close(TimeSpan timeout)
    {
        if (_disposed)
            return;
        CloseEngines(timeout);
        _disposed = true;
        _directory.Dispose();
    }

    private static StoreIdentity ReadOrCreateIdentity(StoreDirectory directory, ProgramVersion program)
    {
        string[] engines = [directory.Data, directory.Raft];
        var identity = directory.ReadIdentity();
        if (identity is null)
        {
            if (engines.FirstOrDefault(System.IO.Directory.Exists) is { } orphan)
                throw new CorruptionException(
                    directory.Root,
                    $"{orphan} exists, but the file 'identity' beside it is missing: it may have been deleted"
                );
            identity = new StoreIdentity { FormatVersion = FormatVersion, ClusterVersion = program.Assumed };
            directory.WriteIdentity(identity);
        }
        if (
            identity.ClusterVersion > 0
            && program.CheckSupports(identity.ClusterVersion, $"directory {directory.Root}") is { } error
        )
            throw new StorageException(error);
        // RocksDB would create a new database instead, and delete the files that it doesn't know.
        var missing = engines.Select(e => Path.Combine(e, "CURRENT")).FirstOrDefault(f => !File.Exists(f));
        if (identity.Ident is { } ident && missing is not null)
            throw new CorruptionException(
                directory.Root,
                $"the directory belongs to store {ident.StoreId}, but {missing} is missing. "
                    + CorruptionException.RemedyForMissingFiles
            );
        if (missing is not null && directory.ReadMeta() is { } member)
            throw new CorruptionException(
                directory.Root,
                $"the directory belongs to member {member.MemberId} of the meta group, but {missing} is missing. "
                    + "The member's votes are lost, so it must not return under this id. "
                    + $"Replace it by a new member: tkv ctl member replace {member.MemberId} NEW-ID HOST:PORT"
            );
        return identity;
    }

    private static void Check(string directory, StoreIdent? found, ExpectedIdentity expected)
    {
        if (found is null)
            return;
        if (expected.ClusterId is { } cluster && cluster != found.ClusterId)
            throw Mismatch(directory, "cluster", $"{found.ClusterId}", $"{cluster}");
        if (expected.StoreId is { } store && store != found.StoreId)
            throw Mismatch(directory, "store", $"{found.StoreId}", $"{store}");
        if (expected.ApiVersion is { } api && api != found.ApiVersion)
            throw Mismatch(directory, "API mode", NameOf(found.ApiVersion), NameOf(api));
    }

    private static StorageException Mismatch(string directory, string what, string found, string expected) =>
        new(
            $"data directory {directory} belongs to {what} {found}, but is opened for {what} {expected}: "
                + $"use the directory of {what} {expected}, or an empty one"
        );

    private static string NameOf(Enum value) => value.ToString().ToLowerInvariant();

    // Detects an engine that was copied from another directory. Otherwise the store would continue with forgotten
    // votes.
    private void CheckCopies()
    {
        if (_identity.Ident is not { } ident)
            return;
        foreach (
            var (engine, copy) in new[]
            {
                (_directory.Data, Data.ReadIdentity()),
                (_directory.Raft, Journal.ReadIdentity()),
            }
        )
        {
            if (copy?.Ident is not { } found)
                throw new CorruptionException(
                    engine,
                    $"the engine has no store id, but its directory belongs to store {ident.StoreId}"
                );
            if (!found.Equals(ident))
                throw Mismatch(engine, "store", Describe(found), Describe(ident));
            // The copy keeps the format in which the store was created, even if the identity file was upgraded.
            StoreDirectory.CheckFormat(Directory, copy);
        }
    }

    private static string Describe(StoreIdent ident) =>
        $"{ident.StoreId} of cluster {ident.ClusterId} ({NameOf(ident.ApiVersion)})";

    private void CloseEngines(TimeSpan timeout)
    {
        // A closing RocksDB that finds its MANIFEST replaced writes its own again, which destroys the new owner's.
        if (_directory.Owner.IsLost(timeout))
            return;
        Journal.Close(timeout);
        Data.Close(timeout);
    }
}
