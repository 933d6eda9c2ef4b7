using System.IO.Hashing;
using TiKvActors.Protocol.RaftServerpb;

namespace TiKvActors.Storage.Sst;

/// <summary>Stages the SST files that another store sends. Not thread-safe; blocks on disk I/O.</summary>
internal sealed class SstReceiver : IDisposable
{
    /// <summary>One large sync at the end of a file would delay the journal's syncs.</summary>
    private const int BytesPerSync = 4 << 20;

    private readonly Staging _staging;
    private readonly StagingId _folder;
    private readonly List<SstFile> _files = [];
    private readonly XxHash3 _hash = new();
    private long _fileBytes;
    private long _unsyncedBytes;

    /// <summary>Begins with an empty directory. A snapshot replaces all earlier ones of its region.</summary>
    public SstReceiver(Staging staging, StagingId folder)
    {
        _staging = staging;
        _folder = folder;
        if (folder.Kind == StagingKind.Snapshot)
            staging.DeleteWhere(old => old.Kind == folder.Kind && old.RegionId == folder.RegionId);
        staging.CreateEmpty(folder);
        staging.FailPoints.Hit(FailPoints.StagingBegun);
    }

    /// <summary>True when all files are staged and durable.</summary>
    public bool IsComplete { get; private set; }

    /// <summary>The index of the chunk that <see cref="Add"/> expects.</summary>
    public ulong NextChunk { get; private set; }

    /// <exception cref="InvalidDataException">The chunk is out of turn, or its file has another hash.</exception>
    /// <exception cref="IOException">The disk failed.</exception>
    public void Add(SstChunk chunk)
    {
        if (chunk.Index != NextChunk || IsComplete)
            throw new InvalidDataException($"chunk {chunk.Index} is out of order");
        if (!chunk.Data.IsEmpty)
            Append(chunk);
        NextChunk++;
        _staging.FailPoints.Hit(FailPoints.ChunkStaged);
        if (!chunk.Last)
            return;
        if (_fileBytes > 0)
            throw new InvalidDataException($"file {_files.Count} is truncated");
        _staging.Complete(_folder, _files);
        IsComplete = true;
        _staging.FailPoints.Hit(FailPoints.SnapshotStaged);
    }

    /// <summary>Deletes the directory unless it is complete.</summary>
    public void Dispose()
    {
        if (!IsComplete)
            _staging.Delete(_folder);
    }

    private void Append(SstChunk chunk)
    {
        var name = $"{_files.Count}.sst";
        _hash.Append(chunk.Data.Span);
        _fileBytes += chunk.Data.Length;
        _unsyncedBytes += chunk.Data.Length;
        var syncs = chunk.FileHash is not null || _unsyncedBytes >= BytesPerSync;
        _staging.Disk.Append(_folder, name, chunk.Data.Span, syncs);
        if (syncs)
            _unsyncedBytes = 0;
        if (chunk.FileHash is not { } expected)
            return;

        if (_hash.GetCurrentHashAsUInt64() != expected)
            throw new InvalidDataException($"file {_files.Count} was damaged on the sender's disk or in transit");
        _files.Add(
            new SstFile
            {
                Name = name,
                Cf = ColumnFamilies.NameOf(chunk.Family),
                Size = _fileBytes,
                Hash = expected,
            }
        );
        _hash.Reset();
        _fileBytes = 0;
    }
}
