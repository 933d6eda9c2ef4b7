using Google.Protobuf;
using TiKvActors.Protocol;

namespace TiKvActors.Regions.Apply;

/// <summary>
/// Applied locks that are not in a batch yet, on keys that had no lock before. Most of them are deleted again before
/// the batch is written, and so are never written at all. That saves two of the three writes that a transaction makes
/// to a key.
/// </summary>
internal sealed class UnflushedLocks
{
    private readonly Dictionary<ByteString, ByteString> _locks = new(SeededHashComparer.Instance);

    // The previous values of all changes since the last mark.
    private readonly List<(ByteString Key, ByteString? Before)> _changes = [];

    public bool Contains(ByteString key) => _locks.ContainsKey(key);

    public void Put(ByteString key, ByteString value)
    {
        _changes.Add((key, _locks.GetValueOrDefault(key)));
        _locks[key] = value;
    }

    /// <returns>False if the key's lock is not among these.</returns>
    public bool Remove(ByteString key)
    {
        if (!_locks.Remove(key, out var value))
            return false;
        _changes.Add((key, value));
        return true;
    }

    public void MoveTo(IApplyBatch batch, string family)
    {
        foreach (var (key, value) in _locks)
        {
            batch.Put(family, key.Span, value.Span);
            _changes.Add((key, value));
        }

        _locks.Clear();
    }

    /// <summary>Makes all changes so far permanent.</summary>
    public void Mark() => _changes.Clear();

    /// <summary>Undoes all changes since the last mark.</summary>
    public void RollBack()
    {
        for (var i = _changes.Count - 1; i >= 0; i--)
        {
            if (_changes[i] is (var key, { } value))
                _locks[key] = value;
            else
                _locks.Remove(_changes[i].Key);
        }

        _changes.Clear();
    }
}
