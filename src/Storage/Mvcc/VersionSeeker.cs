using TiKvActors.Storage.Data;

namespace TiKvActors.Storage.Mvcc;

/// <summary>Moves a cursor in the write CF between versions. Tries a few steps first, then seeks.</summary>
internal static class VersionSeeker
{
    /// <summary>A seek costs about as much as this many steps.</summary>
    public const int MaxSteps = 8;

    public static bool IsAt(IForwardCursor writes, ReadOnlySpan<byte> key) =>
        writes.Valid && MvccKeys.IsVersionOf(writes.Key, key);

    /// <summary>Moves from a record of the key to the key's newest record that is not above the timestamp.</summary>
    /// <returns>False if there is no such record. The cursor is then after the key.</returns>
    public static bool MoveTo(IRangeCursor writes, ReadOnlySpan<byte> key, ulong timestamp)
    {
        for (var steps = 0; MvccKeys.TimestampOf(writes.Key) > timestamp; steps++)
        {
            if (steps == MaxSteps)
            {
                writes.Seek(MvccKeys.Versioned(key, timestamp));
                return IsAt(writes, key);
            }
            writes.Next();
            if (!IsAt(writes, key))
                return false;
        }
        return true;
    }

    /// <summary>
    /// Moves from a record that is not above the timestamp to the put that readers at the timestamp see.
    /// </summary>
    /// <param name="put">Valid until the cursor moves.</param>
    /// <returns>False if these readers see no value.</returns>
    public static bool MoveToPut(IForwardCursor writes, ReadOnlySpan<byte> key, ulong timestamp, out WriteRef put)
    {
        do
        {
            put = new WriteRef(writes.Key, writes.Value);
            if (!put.IsNewestFor(timestamp) || put.Kind == WriteKind.Delete)
                return false;
            if (put.Kind == WriteKind.Put)
                return true;
            var hint = put.LastChange;
            if (hint is { IsKnown: true, Exists: false })
                return false;
            // A faulty client can commit a record below its own hint.
            if (hint.Versions > MaxSteps && hint.CommitTs < MvccKeys.TimestampOf(writes.Key))
                writes.Seek(MvccKeys.Versioned(key, hint.CommitTs));
            else
                writes.Next();
        } while (IsAt(writes, key));
        return false;
    }

    /// <summary>
    /// Moves from any of the key's records, or from just after them, to the newest record of the next key.
    /// </summary>
    public static void MoveToNextKey(IRangeCursor writes, ReadOnlySpan<byte> key)
    {
        for (var steps = 0; IsAt(writes, key); steps++)
        {
            // Skips all versions of the key, except one with timestamp 0.
            if (steps == MaxSteps)
                writes.Seek(MvccKeys.Versioned(key, 0));
            else
                writes.Next();
        }
    }

    /// <summary>
    /// Moves from any of the key's records, or from just before them, to the oldest record of the previous key.
    /// </summary>
    public static void MoveToPreviousKey(IRangeCursor writes, ReadOnlySpan<byte> key)
    {
        for (var steps = 0; IsAt(writes, key); steps++)
        {
            if (steps == MaxSteps)
                writes.Seek(key);
            writes.Prev();
        }
    }
}
