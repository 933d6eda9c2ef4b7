using System.Buffers;
using Google.Protobuf;
using TiKvActors.Coprocessor.Codecs;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Executors;

/// <summary>Encodes the result: column by column as TiDB holds it in memory, or row by row as datums.</summary>
/// <param name="offsets">The positions of the columns that TiDB wants.</param>
internal sealed class OutputExecutor(
    SqlType[] input,
    IReadOnlyList<uint> offsets,
    EncodeType encoding,
    EvalContext context
)
    : RowExecutor(
        [
            .. offsets.Select(at =>
                at < input.Length ? input[at] : throw UnsupportedRequestException.Malformed($"no column {at}")
            ),
        ],
        context
    )
{
    /// <summary>The memory of the empty buffers of a column.</summary>
    public const int ColumnBytes = 512;

    private const int ChunkRows = 1024;
    private const int ChunkBytes = 256 << 10;

    private ArrayBufferWriter<byte> _chunk = new();
    private ChunkColumn[]? _columns;
    private int _rows;
    private int _bytes;

    public List<Chunk> Chunks { get; } = [];

    public override bool Add(Datum[] row)
    {
        if (encoding == EncodeType.TypeChunk)
            _columns ??= [.. Types.Select(type => new ChunkColumn(type))];
        for (var i = 0; i < Types.Length; i++)
        {
            var value = row[offsets[i]];
            var bytes = _columns?[i].Add(value.InZoneOf(EvalContext)) ?? WriteDatum(value, Types[i]);
            _bytes += bytes;
            // The chunks are copied once more, into the response.
            EvalContext.Allocate(2L * bytes);
            MemoryBytes += 2 * bytes;
        }

        _rows++;
        if (_rows == ChunkRows || _bytes >= ChunkBytes)
            EndChunk();
        return Produce(row);
    }

    public void EndChunk()
    {
        if (_rows == 0)
            return;
        foreach (var column in _columns ?? [])
            column.MoveTo(_chunk);
        Chunks.Add(new Chunk { RowsData = ByteString.CopyFrom(_chunk.WrittenSpan) });
        _chunk.ResetWrittenCount();
        // MemoryBytes doesn't count the buffers, so they must not keep the size of a large row.
        if (_bytes > 2 * ChunkBytes)
        {
            _chunk = new();
            _columns = null;
        }

        _rows = 0;
        _bytes = 0;
    }

    private int WriteDatum(Datum value, SqlType type)
    {
        var before = _chunk.WrittenCount;
        DatumCodec.Write(_chunk, value, type, EvalContext);
        return _chunk.WrittenCount - before;
    }
}
