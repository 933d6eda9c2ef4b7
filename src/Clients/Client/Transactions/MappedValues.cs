using Google.Protobuf;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// The values of one snapshot that have arrived with the rows that name them, until a batch get takes them. It starts
/// over when it is full. Thread-safe.
/// </summary>
internal sealed class MappedValues
{
    private const int MaxBytes = 4 << 20;
    private const int EntryOverheadBytes = 150;

    private readonly Lock _gate = new();
    private readonly Dictionary<ByteString, ByteString> _values = new(SeededHashComparer.Instance);
    private long _bytes;

    public void Add(ByteString requestKey, ByteString value)
    {
        lock (_gate)
        {
            if (_bytes >= MaxBytes)
            {
                _values.Clear();
                _bytes = 0;
            }

            if (_values.TryAdd(requestKey, value))
                _bytes += BytesOf(requestKey, value);
        }
    }

    /// <returns>Null if the value is not here.</returns>
    public byte[]? Take(ByteString requestKey)
    {
        lock (_gate)
        {
            if (!_values.Remove(requestKey, out var value))
                return null;
            _bytes -= BytesOf(requestKey, value);
            return value.ToByteArray();
        }
    }

    private static long BytesOf(ByteString key, ByteString value) => key.Length + value.Length + EntryOverheadBytes;
}
