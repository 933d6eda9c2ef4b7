using System.IO.Hashing;
using Google.Protobuf;
using TiKvActors.Protocol.RaftServerpb;

namespace TiKvActors.Storage.Sst;

/// <summary>
/// Keeps SST files until they are ingested (docs/internals/sst-files.md). A directory is complete when it has the
/// list of its files and their hashes. All methods block on disk I/O. Thread-safe for different directories.
/// </summary>
internal sealed class Staging
{
    /// <summary>The file with a version byte, the hash of the rest, and an <see cref="SstFileList"/>.</summary>
    private const string ListName = "complete";
    private const byte ListVersion = 2;
    private const int ListHeaderBytes = 1 + sizeof(ulong);

    private ulong _lastOutgoing;

    /// <summary>Deletes what is left of the snapshots that an earlier process was sending.</summary>
    public Staging(IStagingDisk disk, FailPoints failPoints, int chunkBytes)
    {
        Disk = disk;
        FailPoints = failPoints;
        ChunkBytes = chunkBytes;
        DeleteWhere(folder => folder.Kind == StagingKind.Outgoing);
    }

    internal IStagingDisk Disk { get; }

    internal FailPoints FailPoints { get; }

    internal int ChunkBytes { get; }

    public IReadOnlyList<StagingId> List() => Disk.ListFolders();

    public void Delete(StagingId folder) => Disk.DeleteFolder(folder);

    public void DeleteWhere(Func<StagingId, bool> isUnwanted)
    {
        foreach (var folder in List().Where(isUnwanted))
            Delete(folder);
    }

    /// <summary>Reads a chunk of a complete directory. The receiver checks the hashes.</summary>
    /// <returns>Null if there are fewer chunks.</returns>
    /// <exception cref="DamagedFileException">The directory is not complete.</exception>
    public SstChunk? ReadChunk(StagingId folder, ulong index)
    {
        var files = ReadList(folder);
        var inFile = index;
        foreach (var file in files)
        {
            var chunks = (ulong)((file.Size + ChunkBytes - 1) / ChunkBytes);
            if (inFile >= chunks)
            {
                inFile -= chunks;
                continue;
            }

            var data = Read(folder, file.Name, (long)inFile * ChunkBytes, file.Size);
            var endsFile = inFile == chunks - 1;
            return new SstChunk(
                index,
                FamilyOf(folder, file),
                data,
                endsFile ? file.Hash : null,
                Last: endsFile && file == files[^1]
            );
        }

        return null;
    }

    /// <summary>
    /// Checks all files of a directory, and then ingests them over older rows, values before the records that refer to
    /// them. The files stay, so that this can be retried after a crash.
    /// </summary>
    /// <param name="region">Its range must contain all rows of the files.</param>
    /// <exception cref="DamagedFileException">A file is damaged or missing. Nothing was ingested.</exception>
    public void Ingest(StagingId folder, Protocol.Metapb.Region region)
    {
        var files = Check(folder);
        foreach (
            var family in files.GroupBy(file => FamilyOf(folder, file), file => file.Name).OrderBy(family => family.Key)
        )
        {
            Disk.Ingest(folder, family, family.Key, region);
            FailPoints.Hit(FailPoints.FamilyIngested);
        }
    }

    /// <summary>Reads all files of a directory, and returns their list.</summary>
    /// <exception cref="DamagedFileException">A file is damaged or missing.</exception>
    public IReadOnlyList<SstFile> Check(StagingId folder)
    {
        var files = ReadList(folder);
        foreach (var file in files)
        {
            if (Disk.LengthOf(folder, file.Name) != file.Size || HashOf(folder, file.Name, file.Size) != file.Hash)
                throw Damaged(folder, file.Name);
        }

        return files;
    }

    internal StagingId NextOutgoing(ulong regionId) =>
        new(StagingKind.Outgoing, regionId, Term: 0, Interlocked.Increment(ref _lastOutgoing));

    internal void CreateEmpty(StagingId folder)
    {
        Disk.DeleteFolder(folder);
        Disk.CreateFolder(folder);
    }

    /// <summary>Writes the list of a directory whose files are synced. The directory is durable on return.</summary>
    internal void Complete(StagingId folder, IEnumerable<SstFile> files)
    {
        var list = new SstFileList { Files = { files } }.ToByteArray();
        Disk.Append(folder, ListName, [ListVersion, .. XxHash3.Hash(list), .. list], sync: true);
        Disk.SyncFolder(folder);
    }

    /// <summary>Reads the bytes from an offset up to an end, but at most a chunk.</summary>
    internal ByteString Read(StagingId folder, string name, long offset, long end)
    {
        var data = GC.AllocateUninitializedArray<byte>((int)Math.Min(ChunkBytes, end - offset));
        Disk.Read(folder, name, offset, data);
        return UnsafeByteOperations.UnsafeWrap(data);
    }

    internal ulong HashOf(StagingId folder, string name, long size)
    {
        var hash = new XxHash3();
        var buffer = new byte[Math.Min(size, ChunkBytes)];
        for (long offset = 0; offset < size; offset += buffer.Length)
        {
            var part = buffer.AsSpan(0, (int)Math.Min(buffer.Length, size - offset));
            Disk.Read(folder, name, offset, part);
            hash.Append(part);
        }

        return hash.GetCurrentHashAsUInt64();
    }

    internal long LengthOf(StagingId folder, string name) => Disk.LengthOf(folder, name) ?? throw Damaged(folder, name);

    private List<SstFile> ReadList(StagingId folder)
    {
        var bytes = new byte[LengthOf(folder, ListName)];
        Disk.Read(folder, ListName, 0, bytes);
        if (bytes.Length < ListHeaderBytes || bytes[0] != ListVersion)
            throw Damaged(folder, ListName);
        var list = bytes.AsSpan(ListHeaderBytes);
        if (!bytes.AsSpan(1..ListHeaderBytes).SequenceEqual(XxHash3.Hash(list)))
            throw Damaged(folder, ListName);
        return [.. SstFileList.Parser.ParseFrom(list).Files];
    }

    private static ColumnFamily FamilyOf(StagingId folder, SstFile file) =>
        ColumnFamilies.Of(folder.RegionId).First(family => ColumnFamilies.NameOf(family) == file.Cf);

    private static DamagedFileException Damaged(StagingId folder, string name) => new($"staging/{folder}/{name}");
}
