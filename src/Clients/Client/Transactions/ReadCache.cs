using System.Collections.Concurrent;
using Google.Protobuf;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Transactions;

/// <summary>The values that were read from one snapshot. It starts over when it is full. Thread-safe.</summary>
internal sealed class ReadCache
{
    private const int MaxBytes = 16 << 20;
    private const int EntryOverheadBytes = 150;

    private readonly ConcurrentDictionary<ByteString, ByteString?> _values = new(1, 7, SeededHashComparer.Instance);
    private long _bytes;

    /// <param name="value">Null if the key is absent.</param>
    public bool TryGet(ByteString requestKey, out ByteString? value) => _values.TryGetValue(requestKey, out value);

    public void Add(ByteString requestKey, ByteString? value)
    {
        if (Interlocked.Add(ref _bytes, requestKey.Length + (value?.Length ?? 0) + EntryOverheadBytes) > MaxBytes)
        {
            _values.Clear();
            Volatile.Write(ref _bytes, 0);
        }

        _values[requestKey] = value;
    }
}
