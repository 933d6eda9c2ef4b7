using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Cluster;

/// <summary>The first keys that begin with a prefix.</summary>
/// <param name="Stop">The key at which the search has stopped; null if it could go on to the end.</param>
internal sealed record KeySearch(List<(byte[] Key, string Preview, int Size)> Pairs, byte[]? Stop)
{
    /// <summary>A scan asks one region after the other. Thousands of empty regions would take a minute.</summary>
    public const int MaxRegions = 100;

    /// <summary>
    /// Completes what a user has chosen. Without a kind, keys are raw, unless only transactional ones have the prefix.
    /// </summary>
    public static async Task<UserKey> ChooseAsync(
        ConsoleRequest request,
        string? keyspace,
        KeyKind? kind,
        byte[] prefix
    )
    {
        var place = request.Keys.Choose(keyspace, kind, prefix);
        if (kind is not null || !place.IsInKeyspace)
            return place;
        if (await RunAsync(request, place, from: [], limit: 1) is not { Pairs: [], Stop: null })
            return place;
        var other = place with { Kind = KeyKind.Transactional };
        return await RunAsync(request, other, from: [], limit: 1) is { Pairs: [] } ? place : other;
    }

    /// <param name="from">The first key; empty for the beginning of the prefix.</param>
    public static async Task<KeySearch> RunAsync(ConsoleRequest request, UserKey prefix, byte[] from, int limit)
    {
        var start = from.Length > 0 ? from : prefix.Key;
        var stop = await FindStopAsync(request, prefix, start);
        var client = request.Client(prefix.Keyspace);
        using var snapshot =
            prefix.Kind == KeyKind.Raw ? null : await client.Transactions.SnapshotAsync(request.Cancellation);
        var pairs = ((IKeyReader?)snapshot ?? client.Raw).ScanAsync(
            start,
            stop ?? KeyRanges.EndOfPrefix(prefix.Key),
            new() { Limit = limit },
            request.Cancellation
        );
        // Values can have megabytes, so only their beginnings are kept.
        var previews = pairs.Select(pair => (pair.Key, Format.Value(pair.Value), pair.Value.Length));
        return new(await previews.ToListAsync(request.Cancellation), stop);
    }

    private static async Task<byte[]?> FindStopAsync(ConsoleRequest request, UserKey prefix, byte[] start)
    {
        var filter = new RegionFilter
        {
            StartKey = request.Keys.ToRegionKey(prefix with { Key = start }),
            Limit = MaxRegions,
        };
        if (await request.Admin.Regions.ListAsync(filter, request.Cancellation) is not ([.., var last], true))
            return null;
        // A scan without a keyspace also passes through the regions of keyspaces.
        var stop =
            prefix.Keyspace == KeyspaceKeys.NoKeyspace
                ? prefix with
                {
                    Key = RegionKeys.ToTxnKey(last.Region.EndKey).ToByteArray(),
                }
                : request.Keys.OfRegionKey(last.Region.EndKey);
        var isInRange =
            stop.Place == prefix.Place && stop.Key.StartsWith(prefix.Key) && stop.Key.SequenceCompareTo(start) > 0;
        return isInRange ? stop.Key : null;
    }
}
