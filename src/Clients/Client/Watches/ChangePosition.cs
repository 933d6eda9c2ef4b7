using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using Row = TiKvActors.Protocol.Cdcpb.Event.Types.Row;

namespace TiKvActors.Client.Watches;

/// <summary>A position in the order of all changes: by commit timestamp, then by transaction, then by key.</summary>
/// <param name="StartTs">2^64-1 is after all transactions with the commit timestamp.</param>
/// <param name="Key">Null is after all keys of the transaction.</param>
internal readonly record struct ChangePosition(ulong CommitTs, ulong StartTs = ulong.MaxValue, ByteString? Key = null)
    : IComparable<ChangePosition>
{
    public ChangePosition EndOfTransaction() => this with { Key = null };

    /// <summary>The highest timestamp whose changes all come before this position.</summary>
    public ulong Checkpoint => this == new ChangePosition(CommitTs) ? CommitTs : CommitTs - 1;

    public static ChangePosition Of(Row row) =>
        new(row.CommitTs, row.OpType == Row.Types.OpType.DeleteRange ? ulong.MaxValue : row.StartTs, row.Key);

    public static ChangePosition Of(WatchCursor cursor) =>
        new(cursor.Timestamp, cursor.StartTimestamp == 0 ? ulong.MaxValue : cursor.StartTimestamp);

    public bool IsAfter(ChangePosition other) => CompareTo(other) > 0;

    public int CompareTo(ChangePosition other)
    {
        var order = (CommitTs, StartTs, Key is null).CompareTo((other.CommitTs, other.StartTs, other.Key is null));
        return order != 0 || Key is null ? order : KeyRanges.Compare(Key, other.Key!);
    }
}
