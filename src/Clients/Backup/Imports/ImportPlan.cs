using Google.Protobuf;
using TiKvActors.Backup.Format;

namespace TiKvActors.Backup.Imports;

/// <summary>All rows of a range, packed and in key order. It is small enough for memory.</summary>
internal sealed record Piece(RowRange Range, ReadOnlyMemory<byte> Rows);

/// <summary>Stands for some rows that begin at a request key.</summary>
internal readonly record struct SizeSample(ByteString Key, long Keys, long Bytes);

/// <summary>What a restore or a bulk load wants to write.</summary>
/// <param name="Source">Is the same exactly for plans with the same pieces.</param>
/// <param name="Ranges">The ranges that must be empty, and are closed.</param>
/// <param name="Samples">Describe all rows, in any order.</param>
/// <param name="Pieces">The pieces in a fixed order, each as a function that reads it.</param>
internal sealed record ImportPlan(
    string Description,
    string Source,
    IReadOnlyList<RowRange> Ranges,
    IReadOnlyList<SizeSample> Samples,
    IEnumerable<Func<CancellationToken, Task<Piece>>> Pieces
);
