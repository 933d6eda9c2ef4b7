using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol.Keys;

internal sealed class RawKeySpace(APIVersion apiVersion, KeyspaceId keyspace)
    : KeySpace(RawPrefix, apiVersion, keyspace)
{
    public const byte RawPrefix = (byte)'r';

    public override ByteString ToRegionKey(ByteString requestKey) =>
        RegionKeys.FromRawRequestKey(ApiVersion, requestKey);

    public override ByteString FromRegionKey(ByteString regionKey) => RegionKeys.ToRawRequestKey(ApiVersion, regionKey);
}
