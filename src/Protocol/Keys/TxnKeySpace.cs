using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol.Keys;

internal sealed class TxnKeySpace(APIVersion apiVersion, KeyspaceId keyspace)
    : KeySpace(TxnPrefix, apiVersion, keyspace)
{
    public const byte TxnPrefix = (byte)'x';

    public override ByteString ToRegionKey(ByteString requestKey) => RegionKeys.FromTxnKey(requestKey);

    public override ByteString FromRegionKey(ByteString regionKey) => RegionKeys.ToTxnKey(regionKey);
}
