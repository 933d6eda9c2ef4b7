using Google.Protobuf;

namespace TiKvActors.Persistence.Projections;

/// <summary>
/// The keys that a handler has read for each entity's last event. It will probably read them again for the next one.
/// The memory starts over when it is full. Not thread-safe.
/// </summary>
internal sealed class EntityReads
{
    /// <summary>A handler that reads more than this many keys probably reads others each time.</summary>
    private const int MaxKeysPerEntity = 16;

    private const int MaxBytes = 32 << 20;
    private const int ObjectBytes = 80;

    private readonly Dictionary<string, ByteString[]> _keys = [];
    private long _bytes;

    /// <summary>Returns the request keys that the next events of some entities will probably read.</summary>
    public HashSet<ByteString> Predict(IEnumerable<string> ids) =>
        [.. ids.SelectMany(id => _keys.GetValueOrDefault(id, []))];

    /// <summary>An event that has read nothing, because the handler ignores it, changes no prediction.</summary>
    public void Remember(string id, List<ByteString> requestKeys)
    {
        if (requestKeys.Count == 0)
            return;
        if (_keys.Remove(id, out var old))
            _bytes -= BytesOf(id, old);
        if (_bytes > MaxBytes)
        {
            _keys.Clear();
            _bytes = 0;
        }

        ByteString[] kept = [.. requestKeys.Distinct().Take(MaxKeysPerEntity)];
        _keys[id] = kept;
        _bytes += BytesOf(id, kept);
    }

    private static int BytesOf(string id, ByteString[] keys) =>
        ObjectBytes + (2 * id.Length) + keys.Sum(key => ObjectBytes + key.Length);
}
