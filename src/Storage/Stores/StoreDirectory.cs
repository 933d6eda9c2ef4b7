using System.Collections.Concurrent;
using System.Text;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Serialization;

namespace TiKvActors.Storage.Stores;

/// <summary>
/// A store's directory on disk:
/// <code>
/// LOCK       held open and locked by the process that uses the directory
/// owner      changed every second by that process, for mounts without locks (OwnerMark)
/// meta       MetaMembership, on members of the meta group
/// members    MetaMemberList, on nodes that have learnt of changes of the meta group (Actors)
/// identity   StoreIdentity: format and cluster version, and, once known, cluster id, store id, API mode. Written before anything else
/// data/      the data engine
/// raft/      the journal
/// *.mark     for each engine, the number of its last sync (SyncWatermark)
/// *.manifest for each engine, the durable length of its MANIFEST (ManifestTruncationDetector)
/// witness    how far the journals of other nodes have come (ObservedPositionsFile)
/// probe      one block that is written and read to measure the disk (DiskProbe)
/// stale      only in a directory that must not be used again: the reason, as text
/// socket/    the socket of a private node (Node)
/// staging/   SST files of snapshots and imports (Staging)
/// </code>
/// TiKvActors.Hosting.targets lists the files, to hide them from <c>dotnet watch</c>.
/// </summary>
internal sealed class StoreDirectory : IDisposable
{
    public const string InUseRemedy = "stop the process that uses it, or choose another directory";

    private const string IdentityName = "identity";
    private const string MetaName = "meta";

    /// <summary>The locks of this process. The mark can't tell, because processes in containers share ids.</summary>
    private static readonly ConcurrentDictionary<string, FileStream> _ownLocks = new();

    /// <summary>The file systems that belong to one kernel, so that its locks reach every process that uses them.</summary>
    private static readonly string[] _localFileSystems =
    [
        .. "ext2 ext3 ext4 xfs btrfs zfs f2fs tmpfs overlay overlayfs apfs hfs NTFS ReFS".Split(' '),
    ];

    private readonly FileStream _lock;

    private StoreDirectory(string path, FileStream held, OwnerMark owner)
    {
        Root = path;
        Owner = owner;
        _lock = held;
        _ownLocks[path] = held;
    }

    public string Root { get; }

    public OwnerMark Owner { get; }

    public string Data => Path.Combine(Root, "data");

    public string Raft => Path.Combine(Root, "raft");

    public string Staging => Path.Combine(Root, "staging");

    public string PositionsFile => Path.Combine(Root, "witness");

    private string StaleFile => Path.Combine(Root, "stale");

    private string IdentityFile => Path.Combine(Root, IdentityName);

    /// <summary>Returns whether the directory has an identity file. Needs no lock.</summary>
    public static bool HasIdentity(string root) => File.Exists(Path.Combine(root, IdentityName));

    public static bool IsLockedByThisProcess(string root) => _ownLocks.ContainsKey(Path.GetFullPath(root));

    /// <summary>Looks for a process that uses the directory. Doesn't wait, and writes nothing.</summary>
    public static OwnerState FindOwner(string root)
    {
        root = Path.GetFullPath(root);
        try
        {
            using var shared = File.Exists(LockFile(root)) ? File.OpenHandle(LockFile(root)) : null;
            return OwnerMarkObserver.Observe(root, shared is not null && IsLockReliable(root));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // Lock reports all other errors.
            return e is IOException error && IsLockedByAnother(error) ? OwnerState.Alive : OwnerState.None;
        }
    }

    /// <summary>Says that a directory is in use, and by which process if that can be read.</summary>
    public static string DescribeUse(string root)
    {
        var use = $"data directory {root} is in use";
        try
        {
            return use + OwnerMarkText.Read(root)?.By;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return use;
        }
    }

    /// <summary>
    /// Locks the directory. Creates it if it doesn't exist. After a crash, this may block for
    /// <see cref="OwnerMark.Lifetime"/>.
    /// </summary>
    /// <exception cref="StorageException">The directory is in use, or has an unsupported format.</exception>
    public static StoreDirectory Lock(string path)
    {
        path = Path.GetFullPath(path);
        // Reading the identity refuses an unsupported directory before anything is written to it.
        if (ReadIdentity(path) is null)
            DurableFile.CreateDirectory(path);
        FileStream held;
        try
        {
            held = new FileStream(LockFile(path), FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None);
        }
        catch (IOException e) when (IsLockedByAnother(e))
        {
            throw new StorageException($"{DescribeUse(path)}: {InUseRemedy}", e);
        }
        try
        {
            var owner = OwnerMark.TryTake(path, IsLockReliable(path))
                ?? throw new StorageException($"{DescribeUse(path)}: {InUseRemedy}");
            return new StoreDirectory(path, held, owner);
        }
        catch
        {
            held.Dispose();
            throw;
        }
    }

    public StoreIdentity? ReadIdentity() => ReadIdentity(Root);

    /// <summary>
    /// Returns the identity in a directory; null if none. Needs no lock, because the file is only ever replaced as a
    /// whole.
    /// </summary>
    /// <exception cref="CorruptionException"/>
    public static StoreIdentity? ReadIdentity(string root)
    {
        var file = Path.Combine(root, IdentityName);
        if (!File.Exists(file))
            return null;
        var bytes = File.ReadAllBytes(file);
        try
        {
            var identity = StoreIdentity.Parser.Parse(bytes);
            if (identity.FormatVersion == 0)
                throw new CorruptionException(file, "no format version");
            CheckFormat(root, identity);
            return identity;
        }
        catch (InvalidDataException e)
        {
            throw new CorruptionException(file, e.Message);
        }
    }

    /// <exception cref="StorageException">This binary does not support the directory's format.</exception>
    public static void CheckFormat(string root, StoreIdentity identity)
    {
        if (identity.FormatVersion > StoreEngines.FormatVersion)
            throw new StorageException(
                $"data directory {root} has format version {identity.FormatVersion}, this program knows versions "
                    + $"up to {StoreEngines.FormatVersion}: use the program that wrote it, or a newer one"
            );
        if (identity.FormatVersion == StoreEngines.FormatVersion && !identity.HasWideKeyspaceIds)
            return;
        var format = identity.HasWideKeyspaceIds ? "wide keyspace ids" : $"format version {identity.FormatVersion}";
        throw new StorageException(
            $"data directory {root} was created by an unreleased build with {format}, which this program does not "
                + "support: export the keys with the build that last used it, and import them into a new cluster"
        );
    }

    public MetaMembership? ReadMeta() => ReadMeta(Root);

    /// <summary>
    /// Returns the membership in the meta group; null if the directory doesn't belong to a member. Needs no lock,
    /// because the file is only ever replaced as a whole.
    /// </summary>
    /// <exception cref="CorruptionException"/>
    public static MetaMembership? ReadMeta(string root)
    {
        var file = Path.Combine(root, MetaName);
        if (!File.Exists(file))
            return null;
        try
        {
            return MetaMembership.Parser.Parse(File.ReadAllBytes(file)) is { MemberId: not 0 } membership
                ? membership
                : throw new CorruptionException(file, "the file names no member");
        }
        catch (InvalidDataException e)
        {
            throw new CorruptionException(file, e.Message);
        }
    }

    /// <summary>Replaces the file as a whole; durable on return.</summary>
    public void WriteMeta(MetaMembership membership) =>
        DurableFile.Write(Path.Combine(Root, MetaName), membership.ToByteArray());

    /// <summary>Replaces the file as a whole; durable on return.</summary>
    public void WriteIdentity(StoreIdentity identity) => DurableFile.Write(IdentityFile, identity.ToByteArray());

    /// <summary>Makes <see cref="ThrowIfStale"/> fail from now on; durable on return.</summary>
    public void MarkStale(string reason) => DurableFile.Write(StaleFile, Encoding.UTF8.GetBytes(reason + "\n"));

    /// <exception cref="StaleDirectoryException"/>
    public void ThrowIfStale()
    {
        if (File.Exists(StaleFile))
            throw new StaleDirectoryException(File.ReadAllText(StaleFile).TrimEnd());
    }

    public void Dispose()
    {
        Owner.Dispose();
        _ownLocks.TryRemove(KeyValuePair.Create(Root, _lock));
        _lock.Dispose();
    }

    /// <summary>Returns whether the lock that the caller holds excludes every other process.</summary>
    private static bool IsLockReliable(string root)
    {
        var isShare = root.StartsWith(@"\\", StringComparison.Ordinal);
        if (isShare || new DriveInfo(root) is not { DriveType: not DriveType.Network } drive)
            return false;
        if (!_localFileSystems.Contains(drive.DriveFormat))
            return false;
        try
        {
            File.OpenHandle(LockFile(root), share: FileShare.None).Dispose();
            return false;
        }
        catch (IOException e) when (IsLockedByAnother(e))
        {
            return true;
        }
    }

    /// <summary>The codes are EWOULDBLOCK on Linux and on macOS, and Windows's sharing violation.</summary>
    private static bool IsLockedByAnother(IOException e)
    {
        const int SharingViolation = unchecked((int)0x80070020);
        const int WouldBlockOnLinux = 11;
        const int WouldBlockOnMacOs = 35;
        if (OperatingSystem.IsWindows())
            return e.HResult == SharingViolation;
        return e.HResult == (OperatingSystem.IsLinux() ? WouldBlockOnLinux : WouldBlockOnMacOs);
    }

    private static string LockFile(string root) => Path.Combine(root, "LOCK");
}
