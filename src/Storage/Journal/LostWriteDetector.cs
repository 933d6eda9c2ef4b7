using TiKvActors.Protocol;

namespace TiKvActors.Storage.Journal;

/// <summary>
/// Detects lost writes that a directory doesn't reveal on its own, as after its replacement by an older copy. Each node
/// remembers the other nodes' journal positions, and sends them back with every batch of Raft messages. A node whose
/// journal lacks that write has forgotten votes or entries. It learns this before it handles the batch, so it never
/// forms a majority with a node that has seen the lost write. Does no I/O. Thread-safe.
/// </summary>
internal sealed class LostWriteDetector(JournalIncarnations history, ObservedPositions saved)
{
    private static readonly JournalPosition _none = new();

    private readonly Lock _gate = new();

    /// <summary>The last position of each other node's journal.</summary>
    private readonly Dictionary<string, JournalPosition> _seen = new(saved.Positions);

    /// <summary>
    /// The position that each other node has last seen of this journal, and that the journal contains.
    /// </summary>
    private readonly Dictionary<string, JournalPosition> _confirmed = [];

    /// <summary>Returns the report for a batch to another node. Call it after the batch's messages were made.</summary>
    /// <param name="node">A name of the other node that never changes, such as "store 5".</param>
    public JournalReport ReportFor(string node)
    {
        lock (_gate)
        {
            return new JournalReport
            {
                Position = history.Position,
                Seen = _seen.GetValueOrDefault(node),
                Confirmed = _confirmed.GetValueOrDefault(node),
            };
        }
    }

    /// <summary>
    /// Checks the report in a batch from another node. Call it before the batch's messages are handled.
    /// </summary>
    /// <returns>
    /// False if this journal has lost a write that the other node has seen. This node must then stop permanently.
    /// </returns>
    public bool Accept(string node, JournalReport report)
    {
        if (report.Seen is not null && !history.Contains(report.Seen))
            return false;
        lock (_gate)
        {
            _confirmed[node] = report.Seen ?? _none;
            if (
                report.Position is { } position
                && Replaces(position, _seen.GetValueOrDefault(node, _none), report.Confirmed)
            )
                _seen[node] = position;
        }

        return true;
    }

    /// <summary>Returns what has to be saved for the node's next start.</summary>
    internal ObservedPositions ToSaved()
    {
        lock (_gate)
            return new ObservedPositions { Positions = { _seen } };
    }

    /// <summary>
    /// A new incarnation has to confirm the position of the old one first, or the evidence of its loss would be
    /// overwritten. A process on a copy of the other node's directory can't do that, because reports go to the
    /// original.
    /// </summary>
    private static bool Replaces(JournalPosition position, JournalPosition seen, JournalPosition? confirmed) =>
        position.Incarnation == seen.Incarnation ? position.Number > seen.Number : seen.Equals(confirmed);
}
