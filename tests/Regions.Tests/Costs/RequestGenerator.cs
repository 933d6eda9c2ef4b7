using System.Buffers;
using System.Collections;
using System.Text;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Regions.Tests.Costs;

/// <summary>What the elements of a list have in common.</summary>
internal enum ListStyle
{
    Ascending,

    /// <summary>Their default hash codes are equal.</summary>
    Colliding,
    Identical,
}

/// <summary>Builds well-formed requests of any type from their descriptors, by the names of their fields.</summary>
/// <param name="prefix">Eight bytes with which all keys begin.</param>
internal sealed class RequestGenerator(string prefix, ListStyle style)
{
    /// <summary>
    /// The dimension in which all lists of a request are long, so that they can be compared with each other.
    /// </summary>
    public const string AllLists = "all lists";

    /// <summary>Like <see cref="AllLists"/>, and the primary key is long, too. Each lock repeats it.</summary>
    public const string ListsAndPrimary = "all lists and the primary key";

    public const ulong StartTs = 100;

    private const int KeyBits = 14;

    public ByteString Start { get; } = ByteString.CopyFromUtf8(prefix);

    public ByteString End { get; } = ByteString.CopyFromUtf8(prefix + '~');

    /// <summary>Returns the ways in which a type of request can be large.</summary>
    public static IEnumerable<string> DimensionsOf(MessageDescriptor type)
    {
        yield return AllLists;
        if (type.FindFieldByName("mutations") is not null)
            yield return ListsAndPrimary;
        foreach (var field in type.Fields.InDeclarationOrder())
        {
            if (field.IsRepeated || field.Name is "key" or "value" or "primary_lock" or "primary_key")
                yield return field.Name;
        }
    }

    /// <summary>"Aa" and "BB" have the same hash code.</summary>
    public ByteString Key(int index)
    {
        var key = new StringBuilder(prefix);
        var one = style == ListStyle.Colliding ? "BB" : "Zz";
        for (var bit = KeyBits - 1; bit >= 0; bit--)
            key.Append(((index >> bit) & 1) == 0 ? "Aa" : one);
        return ByteString.CopyFromUtf8(key.ToString());
    }

    public IRegionRequest Create(MessageDescriptor type, string dimension, int size)
    {
        var request = (IRegionRequest)Fill(type, index: null, dimension, size);
        switch (request)
        {
            case PessimisticLockRequest locking:
                locking.WaitTimeout = -1;
                foreach (var mutation in locking.Mutations)
                    mutation.Op = Op.PessimisticLock;
                break;
            case PrewriteRequest prewrite when dimension == "mutations":
                prewrite.PessimisticActions.Clear();
                break;
            case ResolveLockRequest resolve when dimension == "txn_infos":
                resolve.StartVersion = 0;
                resolve.Keys.Clear();
                break;
            case Protocol.Coprocessorpb.Request plan:
                plan.Tp = TiKvActors.Coprocessor.Jobs.CoprocessorHandler.ChecksumType;
                break;
            case ImportRowsRequest import:
                import.ImportId = StartTs;
                import.Rows = PackedRows(size);
                break;
            case ExportRowsRequest export:
                export.ImportId = 0;
                break;
        }

        return request;
    }

    private ByteString PackedRows(int count)
    {
        var rows = new ArrayBufferWriter<byte>();
        for (var i = 0; i < count; i++)
            PackedRow.Write(rows, Key(i).Span, "value"u8, validUntil: 0);
        return ByteString.CopyFrom(rows.WrittenSpan);
    }

    /// <param name="index">The position of the message in its list; null if it is in none.</param>
    private IMessage Fill(MessageDescriptor type, int? index, string dimension, int size)
    {
        var message = type.Parser.ParseFrom(ByteString.Empty);
        foreach (var field in type.Fields.InDeclarationOrder())
        {
            if (field.IsRepeated && index is null)
                FillList((IList)field.Accessor.GetValue(message), field, dimension, size);
            else if (field.Name is "context" or "space" or "fence")
                field.Accessor.SetValue(message, Fill(field.MessageType, index: null, dimension, size));
            else if (!field.IsRepeated && ValueOf(field, index, dimension, size) is { } value)
                field.Accessor.SetValue(message, value);
        }

        return message;
    }

    private void FillList(IList list, FieldDescriptor field, string dimension, int size)
    {
        var count = dimension is AllLists or ListsAndPrimary || dimension == field.Name ? size : 1;
        for (var i = 0; i < count; i++)
        {
            var index = style == ListStyle.Identical ? 0 : i;
            list.Add(
                field.FieldType switch
                {
                    FieldType.Message => Fill(field.MessageType, index, dimension, size),
                    FieldType.Bytes => Key(index),
                    FieldType.Enum => Enum.ToObject(field.EnumType.ClrType, 0),
                    _ => field.Name == "ttls" ? 0ul : Number(index),
                }
            );
        }
    }

    /// <returns>Null if the field keeps its default.</returns>
    private object? ValueOf(FieldDescriptor field, int? index, string dimension, int size)
    {
        var isLong = field.Name == dimension || (field.Name, dimension) is ("primary_lock", ListsAndPrimary);
        return field.Name switch
        {
            _ when isLong => ByteString.CopyFromUtf8(prefix.PadRight(size, 'k')),
            "key" or "value" or "primary_key" or "primary_lock" or "start_key" or "start" => Key(index ?? 0),
            "end_key" or "end" => index is null ? End : KeyRanges.After(Key(index.Value)),
            "start_version" or "start_ts" or "lock_ts" or "for_update_ts" or "expected_for_update_ts" => StartTs,
            "max_version" or "safe_point" or "import_id" => StartTs,
            "version" => StartTs - 1,
            "commit_version" or "commit_ts" => StartTs + 1,
            "txn" => Number(index ?? 0),
            "limit" or "each_limit" or "page_bytes" => (uint)int.MaxValue,
            "return_values" => true,
            "kind" => KeyKind.Transactional,
            _ => null,
        };
    }

    /// <summary>A number's hash code is the XOR of its halves.</summary>
    private ulong Number(int index) => (ulong)(index + 1) * (style == ListStyle.Colliding ? 0x1_0000_0001ul : 1000ul);
}
