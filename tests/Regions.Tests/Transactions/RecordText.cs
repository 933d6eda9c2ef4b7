using System.Collections;
using System.Globalization;
using System.Text;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using TiKvActors.Protocol.Keys;
using TiKvActors.Storage;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Tests.Transactions;

/// <summary>Formats responses and records for the golden files.</summary>
internal static class RecordText
{
    private const int PhysicalShift = 18;

    /// <summary>Returns the fields that don't have their default value, one per line.</summary>
    public static string Of(IMessage message) => string.Concat(FieldsOf(message).Select(f => f + "\n"));

    public static string OfTimestamp(ulong timestamp)
    {
        if (timestamp == ulong.MaxValue)
            return "max";
        var physical = timestamp >> PhysicalShift;
        var logical = timestamp & ((1 << PhysicalShift) - 1);
        if (physical == 0)
            return $"{logical}";
        if (logical == 0)
            return $"{physical}ms";
        return $"{physical}ms+{logical}";
    }

    public static string OfRegionKey(ReadOnlySpan<byte> key) => KeyText.Escape(Memcomparable.Decode(key));

    public static string OfRow(ColumnFamily family, ReadOnlySpan<byte> key, byte[] value)
    {
        if (family == ColumnFamily.Lock)
            return $"{OfRegionKey(key)} lock {Of(LockRecord.Decode(key, value))}\n";
        var of =
            $"{OfRegionKey(MvccKeys.RegionKeyOf(key))} {(family == ColumnFamily.Write ? "write" : "value")} "
            + $"{OfTimestamp(MvccKeys.TimestampOf(key))}";
        return family == ColumnFamily.Write
            ? $"{of} {Of(WriteRecord.Decode(key, value))}\n"
            : $"{of} {KeyText.Brief(value)}\n";
    }

    private static string Of(LockRecord found)
    {
        var text = new StringBuilder($"{found.Kind} of {OfTimestamp(found.StartTs)}");
        text.Append(CultureInfo.InvariantCulture, $" primary {KeyText.Escape(found.Primary.Span)} ttl {found.TtlMs}");
        Append(text, found.ShortValue);
        Append(text, "for-update", found.ForUpdateTs);
        Append(text, "size", found.TxnSize);
        Append(text, "min-commit", found.MinCommitTs);
        if (found.UseAsyncCommit)
            text.Append(" async (").AppendJoin(',', found.Secondaries.Select(s => KeyText.Escape(s.Span))).Append(')');
        if (found.RollbackTs.Count > 0)
            text.Append(" rolled back (").AppendJoin(',', found.RollbackTs.Select(OfTimestamp)).Append(')');
        Append(text, found.LastChange);
        if (found.IsLockedWithConflict)
            text.Append(" with conflict");
        return text.ToString();
    }

    private static string Of(WriteRecord write)
    {
        var text = new StringBuilder($"{write.Kind} of {OfTimestamp(write.StartTs)}");
        if (write.IsProtected)
            text.Append(" protected");
        else
            Append(text, write.ShortValue);
        if (write.HasOverlappedRollback)
            text.Append(" overlapped rollback");
        if (write.GcFence is { } fence)
            text.Append(CultureInfo.InvariantCulture, $" fence {OfTimestamp(fence)}");
        Append(text, write.LastChange);
        return text.ToString();
    }

    private static void Append(StringBuilder text, ByteString? value)
    {
        if (value is not null)
            text.Append(' ').Append(KeyText.Brief(value.Span));
    }

    private static void Append(StringBuilder text, string name, ulong value)
    {
        if (value != 0)
            text.Append(' ').Append(name).Append(' ').Append(OfTimestamp(value));
    }

    private static void Append(StringBuilder text, LastChange last)
    {
        if (last.IsKnown)
            text.Append(
                last.Exists ? $" last change {OfTimestamp(last.CommitTs)} ({last.Versions})" : " no last change"
            );
    }

    private static IEnumerable<string> FieldsOf(IMessage message)
    {
        foreach (var field in message.Descriptor.Fields.InFieldNumberOrder())
        {
            var value = field.Accessor.GetValue(message);
            if (field.IsRepeated)
            {
                foreach (var item in (IEnumerable)value)
                    yield return $"{field.Name} {Of(field, item)}";
            }
            else if (value is not null && !value.Equals(DefaultOf(field)))
            {
                yield return field.FieldType == FieldType.Bool ? field.Name : $"{field.Name} {Of(field, value)}";
            }
        }
    }

    private static object? DefaultOf(FieldDescriptor field) =>
        field.FieldType switch
        {
            FieldType.Message => null,
            FieldType.String => "",
            FieldType.Bytes => ByteString.Empty,
            FieldType.Bool => false,
            FieldType.UInt64 => 0ul,
            FieldType.Int64 => 0L,
            FieldType.Enum => Enum.ToObject(field.EnumType.ClrType, 0),
            _ => throw new NotSupportedException(field.FullName),
        };

    private static string Of(FieldDescriptor field, object value) =>
        value switch
        {
            IMessage message => $"{{{string.Join(", ", FieldsOf(message))}}}",
            ByteString bytes => KeyText.Brief(bytes.Span),
            ulong number => field.Name.EndsWith("ttl", StringComparison.Ordinal) ? $"{number}" : OfTimestamp(number),
            _ => Convert.ToString(value, CultureInfo.InvariantCulture)!,
        };
}
