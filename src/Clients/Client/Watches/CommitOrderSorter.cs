using TiKvActors.Protocol;
using Row = TiKvActors.Protocol.Cdcpb.Event.Types.Row;

namespace TiKvActors.Client.Watches;

/// <summary>
/// Sorts the rows of an ordered watch, and drops duplicates. If they don't fit into its memory, it drops the newest
/// ones and sets a ceiling. The watch delivers everything up to the ceiling, and then reads the rest again in another
/// pass.
/// </summary>
internal sealed class CommitOrderSorter(long maxBytes)
{
    private const int RowOverheadBytes = 256;

    private static readonly ulong _shortestPass = (ulong)TimestampLayout.Compose(1000, 0);

    private readonly SortedSet<Row> _rows = new(
        Comparer<Row>.Create((a, b) => ChangePosition.Of(a).CompareTo(ChangePosition.Of(b)))
    );
    private long _bytes;

    /// <summary>The lowest commit timestamp of the rows when the ceiling was set.</summary>
    private ulong _floor;

    /// <summary>Rows after this position are dropped. Null: none are.</summary>
    public ChangePosition? Ceiling { get; private set; }

    private ChangePosition First => ChangePosition.Of(_rows.Min!);

    private ChangePosition Last => ChangePosition.Of(_rows.Max!);

    public void Add(Row row)
    {
        if ((Ceiling is { } ceiling && ChangePosition.Of(row).IsAfter(ceiling)) || !_rows.Add(row))
            return;
        _bytes += BytesOf(row);
        if (_bytes > maxBytes && _rows.Count > 1)
            Trim();
    }

    /// <summary>Removes the oldest transaction, if it was committed at or below a timestamp.</summary>
    /// <returns>
    /// Its rows, and the position after them. That has a key if the rest of the transaction is above the ceiling.
    /// </returns>
    public (List<Row> Rows, ChangePosition End)? TakeTransaction(ulong resolvedTs)
    {
        if (_rows.Count == 0 || First.CommitTs > resolvedTs)
            return null;
        var rows = new List<Row>();
        var end = First.EndOfTransaction();
        while (_rows.Count > 0 && !First.IsAfter(end))
            rows.Add(Remove(_rows.Min!));
        return (rows, Ceiling is { } ceiling && end.IsAfter(ceiling) ? ceiling : end);
    }

    /// <summary>
    /// Lifts the ceiling. In a long backlog, it guesses the next one, so that the stores don't send all the rest again.
    /// </summary>
    public void BeginNextPass(ulong resolvedTs)
    {
        var reached = Ceiling!.Value.CommitTs;
        var next = reached + Math.Max(2 * (reached - _floor), _shortestPass);
        Ceiling = next < resolvedTs ? new ChangePosition(next) : null;
        _floor = reached;
    }

    private void Trim()
    {
        var first = First.EndOfTransaction();
        while (_bytes > maxBytes * 3 / 4 && Last.EndOfTransaction() != first)
        {
            var last = Last.EndOfTransaction();
            while (Last.EndOfTransaction() == last)
                Remove(_rows.Max!);
        }

        Ceiling = Last.EndOfTransaction();
        _floor = first.CommitTs;
        // Only a transaction that doesn't fit on its own is split.
        while (_bytes > maxBytes && _rows.Count > 1)
        {
            Remove(_rows.Max!);
            Ceiling = Last;
        }
    }

    private Row Remove(Row row)
    {
        _rows.Remove(row);
        _bytes -= BytesOf(row);
        return row;
    }

    private static int BytesOf(Row row) => row.Key.Length + row.Value.Length + row.OldValue.Length + RowOverheadBytes;
}
