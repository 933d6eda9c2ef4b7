using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// The raw keys of a run, as request keys, region keys and names. In mode V1, every third key is in another column
/// family than the default one.
/// </summary>
internal sealed class KeySpace
{
    public KeySpace(APIVersion mode, int count)
    {
        Mode = mode;
        Raw = new RawKeySpace(mode, new KeyspaceId(0));
        Request =
        [
            .. Enumerable
                .Range(0, count)
                .Select(i => Raw.ToRequestKey(System.Text.Encoding.ASCII.GetBytes($"k{i:00}"))),
        ];
        Region = [.. Request.Select(k => RegionKeys.FromRawRequestKey(mode, k))];
        Names = [.. Enumerable.Range(0, count).Select(i => $"k{i:00}")];
    }

    public APIVersion Mode { get; }

    public RawKeySpace Raw { get; }

    public IReadOnlyList<ByteString> Request { get; }

    public IReadOnlyList<ByteString> Region { get; }

    public IReadOnlyList<string> Names { get; }

    public int Count => Request.Count;

    public string FamilyOf(int key) =>
        Mode == APIVersion.V2
            ? ""
            : (key % 6) switch
            {
                2 => "lock",
                5 => "write",
                _ => "",
            };

    /// <summary>
    /// Returns whether a region key belongs to a raw row. The keys of the <see cref="TransactionClient"/>s begin with
    /// other letters.
    /// </summary>
    public static bool IsRaw(ByteString regionKey) => regionKey[0] is (byte)'k' or RawKeySpace.RawPrefix;

    public int IndexOf(ByteString requestKey)
    {
        for (var i = 0; i < Count; i++)
            if (Request[i].Equals(requestKey))
                return i;
        return -1;
    }
}
