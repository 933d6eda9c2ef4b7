using RocksDbSharp;
using TiKvActors.Protocol.Common;
using TiKvActors.Storage.Engines;

namespace TiKvActors.Storage.Data;

/// <summary>
/// Stores the rows of a received snapshot before the region is changed. A folder in staging/ has a table file for each
/// column family, and a file 'complete' once all rows are durable. The folder's name contains region, term and index,
/// so that the snapshot is found again after a restart. Not thread-safe; blocks on the disk.
/// </summary>
internal sealed class StagedSnapshot : IStagedSnapshot
{
    private const byte RecordVersion = 1;

    private readonly Dictionary<ColumnFamily, SstFileWriter> _writers = [];
    private readonly DataEngine _engine;
    private readonly ulong _regionId;
    private readonly string _folder;
    private ulong _nextChunk;

    private StagedSnapshot(DataEngine engine, ulong regionId, string folder, bool complete)
    {
        _engine = engine;
        _regionId = regionId;
        _folder = folder;
        IsComplete = complete;
    }

    /// <summary>True when all rows are staged and durable.</summary>
    public bool IsComplete { get; private set; }

    /// <summary>The index of the chunk to request next.</summary>
    public ulong NextChunk => _nextChunk;

    /// <summary>Starts to stage a snapshot. Deletes everything that was staged earlier for this region.</summary>
    public static StagedSnapshot Begin(DataEngine engine, ulong regionId, ulong index, ulong term)
    {
        foreach (var old in Folders(engine, regionId))
            Directory.Delete(old, true);
        var folder = FolderOf(engine, regionId, index, term);
        DurableFile.CreatePrivateDirectory(engine.StagingFolder);
        Directory.CreateDirectory(folder);
        engine.FailPoints.Hit(FailPoints.StagingBegun);
        return new StagedSnapshot(engine, regionId, folder, complete: false);
    }

    /// <summary>
    /// Returns a snapshot that was staged completely, possibly before a restart; null if there is none.
    /// </summary>
    public static StagedSnapshot? Find(DataEngine engine, ulong regionId, ulong index, ulong term)
    {
        var folder = FolderOf(engine, regionId, index, term);
        return File.Exists(CompleteFile(folder)) ? new StagedSnapshot(engine, regionId, folder, complete: true) : null;
    }

    /// <summary>
    /// Deletes everything that is staged for regions other than the given ones. After a restart nothing else refers to
    /// these files.
    /// </summary>
    public static void DeleteAllExcept(DataEngine engine, IReadOnlySet<ulong> regionIds)
    {
        if (!Directory.Exists(engine.StagingFolder))
            return;
        foreach (var folder in Directory.GetDirectories(engine.StagingFolder))
            if (
                !ulong.TryParse(Path.GetFileName(folder).Split('-')[0], out var regionId)
                || !regionIds.Contains(regionId)
            )
                Directory.Delete(folder, true);
    }

    /// <summary>Stages the next chunk. Ignores a chunk that was added before.</summary>
    /// <exception cref="ArgumentOutOfRangeException">A chunk before this one is missing.</exception>
    /// <exception cref="RocksDbException">The disk failed, or the keys are out of order.</exception>
    public void Add(SnapshotChunk chunk)
    {
        if (chunk.Index < _nextChunk)
            return;
        if (chunk.Index > _nextChunk || IsComplete)
            throw new ArgumentOutOfRangeException(
                nameof(chunk),
                chunk.Index,
                IsComplete ? "the snapshot already has all of its chunks" : $"chunk {_nextChunk} is missing"
            );
        if (chunk.Rows.Count > 0)
        {
            var writer = WriterOf(chunk.Family);
            foreach (var row in chunk.Rows)
                writer.Put(Keys.Data(chunk.Family, row.Key.Span), row.Value.ToByteArray());
        }
        _nextChunk++;
        _engine.FailPoints.Hit(FailPoints.ChunkStaged);
        if (!chunk.Last)
            return;
        Complete();
        _engine.FailPoints.Hit(FailPoints.SnapshotStaged);
    }

    /// <summary>Closes the files, but leaves them on disk. See <see cref="Delete"/>.</summary>
    public void Dispose()
    {
        foreach (var writer in _writers.Values)
            writer.Dispose();
        _writers.Clear();
    }

    /// <summary>Deletes the staged rows, after they were installed or when they are no longer needed.</summary>
    public void Delete()
    {
        Dispose();
        if (Directory.Exists(_folder))
            Directory.Delete(_folder, true);
    }

    /// <inheritdoc/>
    public void Ingest()
    {
        foreach (var family in ColumnFamilies.Of(_regionId))
        {
            var file = TableFile(family);
            if (!File.Exists(file))
                continue;
            _engine.Ingest(family, file);
            _engine.FailPoints.Hit(FailPoints.FamilyIngested);
        }
    }

    private static string FolderOf(DataEngine engine, ulong regionId, ulong index, ulong term) =>
        Path.Combine(engine.StagingFolder, $"{regionId}-{term}-{index}");

    private static string[] Folders(DataEngine engine, ulong regionId) =>
        Directory.Exists(engine.StagingFolder) ? Directory.GetDirectories(engine.StagingFolder, $"{regionId}-*") : [];

    private static string CompleteFile(string folder) => Path.Combine(folder, "complete");

    private string TableFile(ColumnFamily family) => Path.Combine(_folder, ColumnFamilies.NameOf(family) + ".sst");

    private SstFileWriter WriterOf(ColumnFamily family)
    {
        if (_writers.TryGetValue(family, out var writer))
            return writer;
        writer = EngineOptions.NewTableWriter();
        _writers.Add(family, writer);
        writer.Open(TableFile(family));
        return writer;
    }

    private void Complete()
    {
        foreach (var writer in _writers.Values)
            writer.Finish();
        Dispose();
        DurableFile.SyncDirectory(_folder);
        DurableFile.Write(CompleteFile(_folder), [RecordVersion]);
        DurableFile.SyncDirectory(Path.GetDirectoryName(_folder)!);
        IsComplete = true;
    }
}
