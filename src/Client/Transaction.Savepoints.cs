namespace TiKvActors.Client;

public sealed partial class Transaction
{
    private readonly List<Savepoint> _savepoints = [];

    /// <summary>A state of a transaction's writes, to which <see cref="RollBackTo"/> can return.</summary>
    public sealed class Savepoint
    {
        internal Savepoint(int mark) => Mark = mark;

        internal int Mark { get; }
    }

    /// <summary>Marks the present state of the transaction's writes, so that <see cref="RollBackTo"/> can undo later ones.</summary>
    public Savepoint SetSavepoint()
    {
        ThrowIfEnded();
        var savepoint = new Savepoint(_writes.Mark());
        _savepoints.Add(savepoint);
        return savepoint;
    }

    /// <summary>
    /// Undoes all writes since the savepoint. The savepoint can be used again. A pessimistic transaction keeps its locks. An optimistic
    /// transaction keeps only the lock of its <see cref="PrimaryKey"/>. The snapshot does not change.
    /// </summary>
    /// <exception cref="ArgumentException">
    /// The savepoint belongs to another transaction, or the transaction has since returned to an earlier savepoint.
    /// </exception>
    public void RollBackTo(Savepoint savepoint)
    {
        ThrowIfEnded();
        var index = _savepoints.IndexOf(savepoint);
        if (index < 0)
            throw new ArgumentException(
                "the savepoint belongs to another transaction, or the transaction has since returned to an earlier savepoint",
                nameof(savepoint));
        _savepoints.RemoveRange(index + 1, _savepoints.Count - index - 1);
        _writes.Restore(savepoint.Mark);
    }
}
