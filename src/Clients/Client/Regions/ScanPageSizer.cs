using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Regions;

/// <summary>
/// Chooses how many pairs the next page of a scan has. TiKV's protocol only limits the number of pairs in a page, but a
/// store refuses to send a response that is too large. So the client derives the number from the sizes that it has seen
/// so far. Not thread-safe.
/// </summary>
internal sealed class ScanPageSizer(int maxPairs, int pageBytes)
{
    private const int FirstPairs = 256;

    /// <summary>
    /// The maximum ratio between the numbers of pairs in a page and in the page before it. It is limited because the
    /// next pairs may be larger.
    /// </summary>
    private const int Growth = 8;

    private int _pairs = Math.Min(FirstPairs, maxPairs);

    /// <param name="left">The number of pairs that the caller still needs.</param>
    public uint Next(long left) => (uint)Math.Min(left, _pairs);

    public void RecordPage(IReadOnlyCollection<KvPair> page) =>
        RecordPage(page.Count, page.Sum(pair => (long)pair.Key.Length + pair.Value.Length));

    public void RecordPage(int pairs, long bytes)
    {
        if (pairs > 0)
            _pairs = (int)
                Math.Clamp(pageBytes * (long)pairs / Math.Max(1, bytes), 1, Math.Min(maxPairs, (long)_pairs * Growth));
    }

    /// <summary>
    /// Called after the store was busy or its response would have been too large. The next page has a single pair,
    /// which always fits.
    /// </summary>
    public void RecordRefusal() => _pairs = 1;
}
