using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Peers;

namespace TiKvActors.Regions.Stores;

/// <summary>The progress of GC through one region, page by page. Not thread-safe.</summary>
/// <param name="appliedIndex">An index that the region has applied before the first page.</param>
internal sealed class RegionGcScan(ulong regionId, ulong safePoint, ulong appliedIndex)
{
    private ByteString _from = ByteString.Empty;
    private ulong _remaining;

    public ulong RegionId => regionId;

    public ulong SafePoint => safePoint;

    public ulong Removed { get; private set; }

    public bool IsComplete { get; private set; }

    public GCRequest NextPage() =>
        new()
        {
            SafePoint = safePoint,
            OnePage = true,
            StartKey = _from,
        };

    /// <param name="page">A response without an error.</param>
    public void Add(GCResponse page)
    {
        _from = page.ResumeKey;
        _remaining += page.Remaining;
        Removed += page.Removed;
        IsComplete = _from.IsEmpty;
    }

    /// <summary>Returns the message that asks the region's leader to record a completed GC scan in the log.</summary>
    public PeerMessage.SubmitInternal ToResult()
    {
        var result = new GcResult
        {
            SafePoint = safePoint,
            BeganAt = appliedIndex,
            Remaining = _remaining,
        };
        return new PeerMessage.SubmitInternal(context => new RecordGcRequest(context, result));
    }
}
