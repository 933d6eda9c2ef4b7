using System.Buffers;
using Google.Protobuf;
using TiKvActors.Coprocessor.Codecs;
using TiKvActors.Coprocessor.Expressions;
using TiKvActors.Coprocessor.Types;
using TiKvActors.Protocol;

namespace TiKvActors.Coprocessor.Executors;

/// <summary>
/// Produces a row for each group: its aggregates, then its values. Rows form a group only if their values are
/// identical. TiDB merges groups that are merely equal, such as 'a' and 'A', as it merges those of different regions.
/// Compare TiKV's components/tidb_query_executors/src/slow_hash_aggr_executor.rs.
/// </summary>
/// <param name="isSorted">
/// True if the rows of a group arrive together (stream aggregation), so that only one group is kept.
/// </param>
internal sealed class AggregationExecutor(
    Aggregate[] aggregates,
    Expression[] groupBy,
    bool isSorted,
    EvalContext context
) : RowExecutor([.. aggregates.Select(aggregate => aggregate.Type), .. groupBy.Select(value => value.Type)], context)
{
    private const int GroupBytes = 160;
    private const int AccumulatorBytes = 48;

    private readonly Evaluator[] _groupBy = [.. groupBy.Select(value => value.As(value.Type.Kind, context))];
    private readonly Datum[] _values = new Datum[groupBy.Length];
    private readonly ArrayBufferWriter<byte> _key = new();
    private readonly OrderedDictionary<ByteString, Group> _groups = new(SeededHashComparer.Instance);
    private Group? _current;

    private sealed record Group(ByteString Key, Datum[] Values, Accumulator[] States);

    public override bool Add(Datum[] row)
    {
        ComputeKey(row);
        if (_current is null || !_key.WrittenSpan.SequenceEqual(_current.Key.Span))
        {
            if (isSorted && _current is not null)
            {
                _groups.Clear();
                MemoryBytes = _key.Capacity;
                if (!Produce(RowOf(_current)))
                    return false;
            }

            _current = _groups.GetValueOrDefault(UnsafeByteOperations.UnsafeWrap(_key.WrittenMemory)) ?? AddGroup();
        }

        for (var i = 0; i < aggregates.Length; i++)
            MemoryBytes += aggregates[i].Add(ref _current.States[i], row);
        return true;
    }

    public override IEnumerable<Datum[]> Drain() => _groups.Values.Select(RowOf);

    public override void ForgetRow() => Array.Clear(_values);

    private void ComputeKey(Datum[] row)
    {
        var capacity = _key.Capacity;
        _key.ResetWrittenCount();
        for (var i = 0; i < _values.Length; i++)
        {
            var value = _values[i] = _groupBy[i](row);
            var start = _key.WrittenCount;
            if (!value.IsNull)
                ChunkColumn.WriteValue(_key, value, groupBy[i].Type);
            // The key of a new group is copied once more.
            EvalContext.Allocate(2L * (_key.WrittenCount - start));
            _key.WriteLittleEndian(value.IsNull ? -1 : start);
        }

        MemoryBytes += _key.Capacity - capacity;
    }

    private Group AddGroup()
    {
        var group = new Group(
            ByteString.CopyFrom(_key.WrittenSpan),
            Detach(_values),
            new Accumulator[aggregates.Length]
        );
        _groups.Add(group.Key, group);
        MemoryBytes += GroupBytes + group.Key.Length + SizeOf(_values) + aggregates.Length * AccumulatorBytes;
        return group;
    }

    private Datum[] RowOf(Group group) =>
        [.. aggregates.Zip(group.States, (aggregate, state) => aggregate.ResultOf(state)), .. group.Values];
}
