using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Transactions;

internal static class WriteBufferOverlay
{
    /// <summary>
    /// Merges a scan of the snapshot with the transaction's own keys, which replace those of the snapshot.
    /// </summary>
    /// <param name="own">The transaction's own keys, in the order of the scan.</param>
    public static async IAsyncEnumerable<Pair> OverlayAsync(
        IAsyncEnumerable<Pair> snapshot,
        IReadOnlyList<BufferedValue> own,
        ScanOptions options,
        KeySpace keys
    )
    {
        var next = 0;
        await foreach (var pair in snapshot.ConfigureAwait(false))
        {
            var order = -1;
            while (next < own.Count)
            {
                order = Compare(own[next], pair.Key);
                if (order > 0)
                    break;
                if (Read(own[next]) is { } written)
                    yield return written;
                next++;
                if (order == 0)
                    break;
            }
            if (order != 0)
                yield return pair;
        }
        for (; next < own.Count; next++)
        {
            if (Read(own[next]) is { } written)
                yield return written;
        }

        int Compare(BufferedValue mine, byte[] key)
        {
            var order = keys.ToUserKey(mine.RequestKey).Span.SequenceCompareTo(key);
            return options.Reverse ? -order : order;
        }

        Pair? Read(BufferedValue mine) =>
            mine.Value is not { } value
                ? null
                : new Pair(keys.ToUserKey(mine.RequestKey).ToArray(), options.KeysOnly ? [] : value.ToByteArray());
    }
}
