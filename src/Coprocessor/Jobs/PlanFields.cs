using System.Globalization;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using TiKvActors.Protocol.Serialization;

namespace TiKvActors.Coprocessor.Jobs;

/// <summary>
/// Decides about the fields of a plan that tipb.proto omits, because a result is wrong if the store ignores one that
/// matters. The fields in tipb.proto are used, and all others of tipb are listed here. Any field that is neither used
/// nor harmless must be zero.
/// </summary>
internal static class PlanFields
{
    private static readonly Dictionary<(MessageDescriptor Message, int Number), OmittedField> _omitted = [];

    static PlanFields()
    {
        // Harmless are hints, labels, settings of TiFlash or of statistics of version 1, and what the key ranges and
        // the columns say as well. docs/reference/sql.md describes the defaults that replace a session's settings.
        Declare(
            DAGRequest.Descriptor,
            harmless: "6 collect_range_counts, 7 max_warning_count, 9 sql_mode, 13 max_allowed_packet, 16 user",
            refused: "1 start_ts_fallback, 15 is_rpn_expr, 17 root_executor, 18 force_encode_type, "
                + "20 intermediate_output_channels"
        );
        Declare(
            Executor.Descriptor,
            harmless: "10 executor_id, 17 fine_grained_shuffle_stream_count, 18 fine_grained_shuffle_batch_size",
            refused: "8 exchange_receiver, 9 join, 11 kill, 12 exchange_sender, 14 partition_table_scan, 15 sort, "
                + "16 window, 19 expand, 20 expand2, 21 broadcast_query, 22 cte_sink, 23 cte_source, 24 index_lookup, "
                + "25 parent_idx, 26 explain_for_connection"
        );
        Declare(
            TableScan.Descriptor,
            harmless: "1 table_id, 5 next_read_engine, 7 primary_prefix_column_ids, 8 keep_order, 9 is_fast_scan, "
                + "12 max_wait_time_ms",
            refused: "6 ranges, 10 pushed_down_filter_conditions, 11 runtime_filter_list, 13 deprecated_ann_query, "
                + "14 used_columnar_indexes, 15 skip_scan"
        );
        Declare(
            IndexScan.Descriptor,
            harmless: "1 table_id, 2 index_id, 5 unique, 6 primary_column_ids",
            refused: "7 fts_query_info, 8 tici_vector_query_info, 9 skip_scan"
        );
        Declare(Selection.Descriptor, refused: "2 rpn_conditions, 3 child");
        // TiDB repeats the preceding executors of the list as a projection's child.
        Declare(Projection.Descriptor, harmless: "3 child", refused: "2 rpn_exprs");
        Declare(
            Aggregation.Descriptor,
            harmless: "3 streamed, 7 pre_agg_mode",
            refused: "4 rpn_group_by, 5 rpn_agg_func, 6 child"
        );
        Declare(TopN.Descriptor, refused: "3 child");
        Declare(Limit.Descriptor, refused: "2 child");
        // An aggregate in a store always turns rows into partial results, whatever its mode says.
        Declare(Expr.Descriptor, harmless: "9 aggFuncMode", refused: "6 rpn_args_len, 8 order_by");
        Declare(ByItem.Descriptor, refused: "3 rpn_expr");
        Declare(Tipb.FieldType.Descriptor, refused: "8 array");
        Declare(ColumnInfo.Descriptor, refused: "22 array");
        Declare(AnalyzeReq.Descriptor, harmless: "3 flags, 4 time_zone_offset", refused: "2 start_ts_fallback");
        Declare(AnalyzeIndexReq.Descriptor, harmless: "3 cmsketch_depth, 4 cmsketch_width, 5 sample_size");
        Declare(
            AnalyzeColumnsReq.Descriptor,
            harmless: "1 bucket_size, 5 cmsketch_depth, 6 cmsketch_width, 8 version, 9 primary_prefix_column_ids, "
                + "12 ndv_rate"
        );
        Declare(AnalyzeColumnGroup.Descriptor, refused: "2 prefix_lengths");
        Declare(ChecksumRequest.Descriptor, harmless: "2 scan_on", refused: "1 start_ts_fallback");
    }

    /// <exception cref="UnsupportedRequestException">The plan has a field that the store can't ignore.</exception>
    /// <exception cref="InvalidDataException">The bytes are not a message, or it is nested too deeply.</exception>
    public static void Check(ProtobufMeter message, ReadOnlySpan<byte> bytes, int maxDepth)
    {
        if (maxDepth < 0)
            throw new InvalidDataException("messages are nested too deeply");
        while (!bytes.IsEmpty)
        {
            var tag = ProtobufFields.Read(ref bytes, out var content);
            if (!message.HasField(tag, out var nested))
                CheckOmitted(message.Descriptor, (uint)tag, content);
            else if (nested is not null)
                Check(nested, content, maxDepth - 1);
        }
    }

    private static void CheckOmitted(MessageDescriptor message, uint tag, ReadOnlySpan<byte> content)
    {
        var hasLength = WireFormat.GetTagWireType(tag) == WireFormat.WireType.LengthDelimited;
        if (hasLength ? content.IsEmpty : !content.ContainsAnyExcept((byte)0))
            return;
        var number = WireFormat.GetTagFieldNumber(tag);
        var field = _omitted.GetValueOrDefault((message, number));
        if (field is not { IsHarmless: true })
            throw UnsupportedRequestException.Unsupported(
                field is null ? $"field {number} of {message.Name}" : $"{message.Name}.{field.Name}"
            );
    }

    private static void Declare(MessageDescriptor message, string harmless = "", string refused = "")
    {
        Add(harmless, isHarmless: true);
        Add(refused, isHarmless: false);

        void Add(string fields, bool isHarmless)
        {
            foreach (var parts in fields.Split(", ", StringSplitOptions.RemoveEmptyEntries).Select(f => f.Split(' ')))
                _omitted.Add((message, int.Parse(parts[0], CultureInfo.InvariantCulture)), new(parts[1], isHarmless));
        }
    }

    private sealed record OmittedField(string Name, bool IsHarmless);
}
