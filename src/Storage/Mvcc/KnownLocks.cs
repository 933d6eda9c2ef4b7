using Google.Protobuf;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Storage.Mvcc;

/// <summary>The locks on some keys that a region's leader knows without reading them from disk. Thread-safe.</summary>
/// <param name="keys">Region keys in ascending order.</param>
/// <param name="locks">The lock on each key; null if the key has none.</param>
internal sealed class KnownLocks(IReadOnlyList<ByteString> keys, IReadOnlyList<LockRecord?> locks)
{
    /// <returns>False if it is unknown whether the key has a lock.</returns>
    internal bool TryFind(ReadOnlySpan<byte> key, out LockRecord? found)
    {
        var index = KeyRanges.LowerBound(keys, key);
        var isKnown = index < keys.Count && keys[index].Span.SequenceEqual(key);
        found = isKnown ? locks[index] : null;
        return isKnown;
    }
}
