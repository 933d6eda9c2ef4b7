namespace TiKvActors.Storage.Mvcc;

/// <summary>
/// A hint in the records that change no data (Lock and Rollback). It tells where the key's last put or delete is, so
/// that readers need not go through all records in between.
/// </summary>
/// <param name="CommitTs">
/// The commit timestamp of the last put or delete. If it is 0, see <paramref name="Versions"/>.
/// </param>
/// <param name="Versions">
/// The number of records from this one to the last put or delete. If <paramref name="CommitTs"/> is 0: 0 means that the
/// position is unknown, any other number that there is no put or delete.
/// </param>
internal readonly record struct LastChange(ulong CommitTs, ulong Versions)
{
    public static LastChange Unknown => default;

    public static LastChange None => new(0, 1);

    public bool IsKnown => CommitTs != 0 || Versions != 0;

    public bool Exists => CommitTs != 0;
}
