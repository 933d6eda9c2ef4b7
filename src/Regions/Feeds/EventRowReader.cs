using Google.Protobuf;
using TiKvActors.Protocol.Cdcpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Raw;
using Request = TiKvActors.Protocol.RaftCmdpb.Request;
using Row = TiKvActors.Protocol.Cdcpb.Event.Types.Row;

namespace TiKvActors.Regions.Feeds;

/// <summary>What the rows of a subscription contain.</summary>
internal readonly record struct EventRowOptions(bool HasValue, bool HasOldValue);

/// <summary>Turns stored records into the rows of events. Dispose of it before its snapshot.</summary>
/// <param name="snapshot">May be null if only raw rows are read.</param>
internal sealed class EventRowReader(IDataSnapshot? snapshot, APIVersion mode) : IDisposable
{
    private static readonly string _writeFamily = ColumnFamilies.NameOf(ColumnFamily.Write);

    private MvccReader? _versions;

    private MvccReader Versions => _versions ??= new MvccReader(snapshot!);

    public static string FamilyOf(Request write) => write.Put?.Cf ?? write.Delete?.Cf ?? write.DeleteRange.Cf;

    public static bool IsInWriteFamily(Request write) => FamilyOf(write) == _writeFamily;

    public static bool IsWriteRecord(Request write) => write.Put?.Cf == _writeFamily;

    /// <param name="key">A region key, as in all methods.</param>
    public Row Committed(ReadOnlySpan<byte> key, ulong commitTs, WriteRecord record, EventRowOptions options)
    {
        var row = NewRow(
            record.Kind == WriteKind.Put ? Row.Types.OpType.Put : Row.Types.OpType.Delete,
            key,
            isRaw: false
        );
        row.StartTs = record.StartTs;
        row.CommitTs = commitTs;
        row.TxnSource = record.TxnSource;
        if (options.HasValue && record.Kind == WriteKind.Put)
            row.Value = Versions.ReadValue(key, record);
        if (options.HasOldValue && Versions.FindPut(key, commitTs - 1, commitTs - 1) is { } old)
        {
            row.HadValue = true;
            row.OldValue = options.HasValue ? Versions.ReadValue(key, old.Write) : ByteString.Empty;
        }
        return row;
    }

    /// <summary>Returns whether a read at a timestamp finds the put that was committed at another one.</summary>
    public bool IsValueAt(ReadOnlySpan<byte> key, ulong commitTs, ulong readTs) =>
        Versions.FindPut(key, readTs, readTs)?.CommitTs == commitTs;

    public RawValue DecodeRaw(ReadOnlySpan<byte> key, ReadOnlySpan<byte> stored) => RawValue.Decode(mode, key, stored);

    public Row RawPut(ReadOnlySpan<byte> key, RawValue value, EventRowOptions options)
    {
        var row = NewRow(Row.Types.OpType.Put, key, isRaw: true);
        row.Value = options.HasValue ? ByteString.CopyFrom(value.UserValue) : ByteString.Empty;
        row.ExpireTsUnixSecs = value.ValidUntil == long.MaxValue ? 0 : (ulong)(value.ValidUntil / 1000) + 1;
        return row;
    }

    public Row RawDelete(ReadOnlySpan<byte> key) => NewRow(Row.Types.OpType.Delete, key, isRaw: true);

    /// <param name="timestamp">0 for raw keys.</param>
    public Row RangeDeleted(ByteString start, ByteString end, ulong timestamp)
    {
        var row = NewRow(Row.Types.OpType.DeleteRange, start.Span, isRaw: timestamp == 0);
        row.EndKey = RequestKeyOf(end.Span, isRaw: timestamp == 0);
        row.StartTs = timestamp;
        row.CommitTs = timestamp;
        return row;
    }

    public void Dispose() => _versions?.Dispose();

    private Row NewRow(Row.Types.OpType type, ReadOnlySpan<byte> key, bool isRaw) =>
        new()
        {
            Type = Event.Types.LogType.Committed,
            OpType = type,
            Key = RequestKeyOf(key, isRaw),
        };

    private ByteString RequestKeyOf(ReadOnlySpan<byte> key, bool isRaw) =>
        key.IsEmpty || (isRaw && mode != APIVersion.V2)
            ? ByteString.CopyFrom(key)
            : UnsafeByteOperations.UnsafeWrap(Memcomparable.Decode(key));
}
