using TiKvActors.Protocol;

namespace TiKvActors.Storage.Journal;

/// <summary>
/// Knows which writes a journal contains. Every opening of the journal begins an incarnation. A journal that was
/// replaced by an older copy uses the numbers of its lost writes again, but in another incarnation. Does no I/O.
/// Thread-safe.
/// </summary>
/// <param name="firstWrites">
/// The first write of each incarnation, ascending. The last one is that of the current incarnation.
/// </param>
internal sealed class JournalIncarnations(IReadOnlyList<JournalPosition> firstWrites)
{
    private volatile JournalPosition _position = firstWrites[^1];

    /// <summary>The last durable write. Must not be modified.</summary>
    public JournalPosition Position => _position;

    /// <summary>Records that the writes up to this number are durable.</summary>
    public void Advance(ulong number) =>
        _position = new JournalPosition { Incarnation = _position.Incarnation, Number = number };

    public bool Contains(JournalPosition write) =>
        write.Number <= _position.Number
        && firstWrites.LastOrDefault(first => first.Number <= write.Number)?.Incarnation == write.Incarnation;
}
