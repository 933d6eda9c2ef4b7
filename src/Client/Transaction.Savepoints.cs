namespace TiKvActors.Client;

internal sealed partial class Transaction
{
    private readonly List<(Savepoint Savepoint, int Mark)> _savepoints = [];

    public Savepoint SetSavepoint()
    {
        ThrowIfEnded();
        var savepoint = new Savepoint();
        _savepoints.Add((savepoint, _writes.Mark()));
        return savepoint;
    }

    public void RollBackTo(Savepoint savepoint)
    {
        ThrowIfEnded();
        var index = _savepoints.FindIndex(own => own.Savepoint == savepoint);
        if (index < 0)
            throw new ArgumentException(
                "the savepoint belongs to another transaction, or the transaction has since returned to an earlier savepoint",
                nameof(savepoint));
        _savepoints.RemoveRange(index + 1, _savepoints.Count - index - 1);
        _writes.Restore(_savepoints[index].Mark);
    }
}
