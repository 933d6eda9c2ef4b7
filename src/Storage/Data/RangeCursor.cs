namespace TiKvActors.Storage.Data;

/// <summary>
/// Iterates over all keys of one column family in [start, end), in either direction:
/// <c>for (cursor.SeekToFirst(); cursor.Valid; cursor.Next())</c>.
/// </summary>
internal sealed class RangeCursor(
    DataSnapshot snapshot,
    ColumnFamily family,
    ReadOnlySpan<byte> start,
    ReadOnlySpan<byte> end,
    bool fillCache
) : EngineCursor(snapshot, family, start, end, snapshot.NewReadOptions(fillCache)), IRangeCursor
{
    public void SeekToFirst()
    {
        using var read = Watchdog?.Enter();
        NoteMove(OpenIterator.SeekToFirst());
    }

    public void SeekToLast()
    {
        using var read = Watchdog?.Enter();
        NoteMove(OpenIterator.SeekToLast());
    }

    public void Prev()
    {
        using var read = Watchdog?.Enter();
        NoteMove(PositionedIterator.Prev());
    }
}
