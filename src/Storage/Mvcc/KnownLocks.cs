using Google.Protobuf;

namespace TiKvActors.Storage.Mvcc;

/// <summary>The locks on some keys that a region's leader knows without reading them from disk. Thread-safe.</summary>
/// <param name="keys">Region keys in ascending order.</param>
/// <param name="locks">The lock on each key; null if the key has none.</param>
internal sealed class KnownLocks(IReadOnlyList<ByteString> keys, IReadOnlyList<LockRecord?> locks)
{
    /// <returns>False if it is unknown whether the key has a lock.</returns>
    internal bool TryFind(ReadOnlySpan<byte> key, out LockRecord? found)
    {
        var from = 0;
        var to = keys.Count - 1;
        while (from <= to)
        {
            var middle = (from + to) / 2;
            var order = keys[middle].Span.SequenceCompareTo(key);
            if (order == 0)
            {
                found = locks[middle];
                return true;
            }

            if (order < 0)
                from = middle + 1;
            else
                to = middle - 1;
        }

        found = null;
        return false;
    }
}
