using Google.Protobuf;
using TiKvActors.Client.Cluster;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Client.Admin;

/// <summary>Converts between the caller's keys and the region keys of PD. The client must be connected.</summary>
internal sealed class RegionKeyConverter(ClusterConnection connection)
{
    /// <summary>
    /// The keys by which region boundaries are described: transactional ones if the cluster has no others, otherwise
    /// raw ones.
    /// </summary>
    private KeySpace Keys => connection.KeyKind == KeyKind.Transactional ? connection.TxnKeys : connection.Keys;

    /// <summary>Asks PD for a response with boundaries, which depend on the cluster's kind of keys.</summary>
    public async Task<T> AskPdAsync<T>(string what, Func<IPdRequest> build, CancellationToken cancellationToken)
        where T : class, IPdResponse
    {
        var call = connection.StartRead(what, cancellationToken);
        await connection.LearnKeyKindAsync(call).ConfigureAwait(false);
        return await connection.AskPdAsync<T>(call, build).ConfigureAwait(false);
    }

    /// <summary>
    /// Converts a raw key to a region key. The key range of a <see cref="Scheduler"/> consists of region keys.
    /// </summary>
    /// <exception cref="InvalidRequestException">The key is empty or too long.</exception>
    public ByteString RegionKeyOf(TikvBytes key) => Keys.ToRegionKey(RequestKey(Keys, key));

    /// <summary>
    /// Reverses <see cref="RegionKeyOf"/>. A key of another keyspace begins with the prefix of that keyspace.
    /// </summary>
    public byte[] KeyOf(ByteString regionKey) => Boundary(null, regionKey);

    /// <param name="start">Empty: the first raw or transactional key of the client's keyspace.</param>
    /// <param name="end">Exclusive. Empty: after the last of these keys.</param>
    /// <param name="kind">Whether the keys are raw or transactional, for clusters that have both kinds.</param>
    /// <exception cref="InvalidRequestException">A key is too long.</exception>
    public (ByteString Start, ByteString End) RegionRangeOf(TikvBytes start, TikvBytes end, KeyKind kind)
    {
        var keys = KeysOf(kind);
        return (
            keys.ToRegionKey(start.IsEmpty ? keys.ToRequestStart([]) : RequestKey(keys, start)),
            keys.ToRegionKey(end.IsEmpty ? keys.ToRequestEnd([]) : RequestKey(keys, end))
        );
    }

    public KeySpace KeysOf(KeyKind kind) => kind == KeyKind.Transactional ? connection.TxnKeys : Keys;

    public static ByteString RequestKey(KeySpace keys, TikvBytes key) =>
        RequestLimits.CheckKey(key.Span) is { } error
            ? throw new InvalidRequestException(error)
            : keys.ToRequestKey(key.Span);

    public RegionInfo DescribeRange(ByteString start, ByteString end) =>
        Describe(new() { StartKey = start, EndKey = end }, leader: null);

    public RegionInfo Describe(RegionStatus status) => Describe(status.Region, status.Leader) with { Status = status };

    public RegionInfo Describe(Protocol.Metapb.Region region, Peer? leader)
    {
        var own = KeyspaceOf(region);
        return new RegionInfo(
            region,
            Boundary(own, region.StartKey),
            Boundary(own, region.EndKey),
            leader is { Id: not 0 } ? leader : null
        )
        {
            Keyspace = own is null ? null : (own.Keyspace, own is RawKeySpace ? KeyKind.Raw : KeyKind.Transactional),
        };
    }

    /// <returns>The only keyspace and kind of keys that the region can hold; null if it can hold others, too.</returns>
    private KeySpace? KeyspaceOf(Protocol.Metapb.Region region)
    {
        if (connection.Keys.ApiVersion != APIVersion.V2 || region.StartKey.IsEmpty || region.EndKey.IsEmpty)
            return null;
        var first = RegionKeys.ToTxnKey(region.StartKey).Span;
        if (KeyspaceKeys.IdOf(first) is not { } id)
            return null;
        KeySpace keys = KeyspaceKeys.IsRaw(first)
            ? new RawKeySpace(connection.Keys.ApiVersion, id)
            : new TxnKeySpace(connection.Keys.ApiVersion, id);
        return region.EndKey.Span.SequenceCompareTo(keys.ToRegionKey(keys.ToRequestEnd([])).Span) <= 0 ? keys : null;
    }

    private byte[] Boundary(KeySpace? own, ByteString regionKey)
    {
        var keys = own ?? Keys;
        var requestKey = keys.FromRegionKey(regionKey);
        var userKey = keys.Contains(requestKey) ? keys.ToUserKey(requestKey).ToArray() : [];
        return userKey.Length > 0 || own is not null ? userKey : requestKey.ToByteArray();
    }
}
