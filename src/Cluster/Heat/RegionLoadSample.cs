using Google.Protobuf;
using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Heat;

/// <summary>The load of a region since the last reading, and its size now.</summary>
internal readonly record struct RegionLoadSample(
    ByteString StartKey,
    ByteString EndKey,
    long ReadKeys,
    long WrittenKeys,
    long ReadBytes,
    long WrittenBytes,
    long StoredBytes
)
{
    public long this[HeatMetric metric] =>
        metric switch
        {
            HeatMetric.ReadKeys => ReadKeys,
            HeatMetric.WrittenKeys => WrittenKeys,
            HeatMetric.ReadBytes => ReadBytes,
            HeatMetric.WrittenBytes => WrittenBytes,
            HeatMetric.StoredBytes => StoredBytes,
            _ => throw new ArgumentOutOfRangeException(nameof(metric)),
        };
}
