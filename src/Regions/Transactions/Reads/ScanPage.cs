using Google.Protobuf;
using Google.Protobuf.Collections;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Regions.Transactions.Reads;

/// <summary>
/// Collects the pairs of a scan that fit one response, and the key from which the next scan continues.
/// </summary>
internal sealed class ScanPage(RepeatedField<KvPair> pairs, int maxBytes, bool isReverse)
{
    // The tag and the length of a pair in the response.
    private const int FrameBytes = 6;

    private int _left = maxBytes;

    public IReadOnlyList<KvPair> Pairs => pairs;

    public int Count => pairs.Count;

    public int BytesLeft => _left;

    /// <summary>
    /// The start key that continues the scan with the first pair that did not fit; null as long as all did.
    /// </summary>
    public ByteString? ResumeKey { get; private set; }

    /// <summary>The size of the pair that did not fit, together with the resume key.</summary>
    public int RefusedBytes { get; private set; }

    /// <returns>False if the page is full. The last pairs are removed if the resume key needs their space.</returns>
    public bool TryAdd(KvPair pair)
    {
        var bytes = BytesOf(pair);
        if (bytes <= _left)
        {
            _left -= bytes;
            pairs.Add(pair);
            return true;
        }

        while (true)
        {
            ResumeKey = StartAt(pair.Key);
            RefusedBytes = BytesOf(pair) + ResumeKey.Length;
            if (pairs.Count == 0 || ResumeKey.Length + RequestScope.PairOverheadBytes <= _left)
                return false;
            pair = pairs[^1];
            pairs.RemoveAt(pairs.Count - 1);
            _left += BytesOf(pair);
        }
    }

    private static int BytesOf(KvPair pair) => pair.CalculateSize() + FrameBytes;

    /// <summary>
    /// Returns the start key of a scan that begins with the key. The start of a reverse scan is exclusive,
    /// so there it is the key's successor.
    /// </summary>
    private ByteString StartAt(ByteString key) => isReverse ? KeyRanges.After(key) : key;
}
