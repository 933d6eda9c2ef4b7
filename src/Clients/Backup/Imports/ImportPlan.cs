using Google.Protobuf;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Imports;

/// <summary>All rows of a range, packed and in key order. It is small enough for memory.</summary>
internal sealed record ImportChunk(RowRange Range, ReadOnlyMemory<byte> Rows);

/// <summary>A chunk that may not be in memory yet.</summary>
/// <param name="Stored">The chunk's range and file; null unless a file has exactly its rows.</param>
internal sealed record ImportChunkSource(
    Func<CancellationToken, Task<ImportChunk>> ReadAsync,
    BackupPart? Stored = null
)
{
    public static ImportChunkSource Of(RowRange range, IBackupDataFiles files, DataFile file) =>
        new(
            async cancellation => new ImportChunk(range, await files.ReadRowsAsync(file, cancellation)),
            range.ToMessage(file)
        );
}

/// <summary>A size sample: represents the rows that start at a request key.</summary>
internal readonly record struct SizeSample(ByteString Key, long Keys, long Bytes);

/// <summary>What a restore or a bulk load wants to write.</summary>
/// <param name="Source">Equal if and only if two plans have the same chunks.</param>
/// <param name="Ranges">The ranges that must be empty, and are fenced.</param>
/// <param name="Samples">Describe all rows, in any order.</param>
/// <param name="Chunks">The chunks in a fixed order.</param>
internal sealed record ImportPlan(
    string Description,
    string Source,
    IReadOnlyList<RowRange> Ranges,
    IReadOnlyList<SizeSample> Samples,
    IEnumerable<ImportChunkSource> Chunks
)
{
    /// <summary>Gets the import's id once all rows are written and verified. It may commit the import.</summary>
    public Func<ulong, CancellationToken, Task> CompleteAsync { get; init; } = (_, _) => Task.CompletedTask;
}
