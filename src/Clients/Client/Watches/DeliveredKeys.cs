using System.Runtime.InteropServices;
using Google.Protobuf;
using Row = TiKvActors.Protocol.Cdcpb.Event.Types.Row;

namespace TiKvActors.Client.Watches;

/// <summary>
/// Records the changes that a watch has delivered ahead of its progress mark, because a new subscription sends them
/// again. Keys beyond the memory limit are not remembered.
/// </summary>
internal sealed class DeliveredKeys(long maxBytes)
{
    private const int KeyOverheadBytes = 96;

    private readonly Dictionary<ByteString, ulong> _lastCommits = [];
    private long _bytes;

    /// <returns>False if the row was delivered before.</returns>
    public bool TryAdd(Row row)
    {
        // No catch-up sends a range deletion.
        if (row.OpType == Row.Types.OpType.DeleteRange || (_bytes > maxBytes && !_lastCommits.ContainsKey(row.Key)))
            return true;
        ref var last = ref CollectionsMarshal.GetValueRefOrAddDefault(_lastCommits, row.Key, out var isKnown);
        if (!isKnown)
            _bytes += row.Key.Length + KeyOverheadBytes;
        if (row.CommitTs <= last)
            return false;
        last = row.CommitTs;
        return true;
    }

    public void ForgetUpTo(ulong timestamp)
    {
        foreach (var (key, last) in _lastCommits)
        {
            if (last <= timestamp && _lastCommits.Remove(key))
                _bytes -= key.Length + KeyOverheadBytes;
        }
    }
}
