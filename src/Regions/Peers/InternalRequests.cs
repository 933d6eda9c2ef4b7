using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using Error = TiKvActors.Protocol.Errorpb.Error;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Peers;

/// <summary>A membership change that PD wants. It is not answered: PD sees the result in the next heartbeat.</summary>
internal sealed class PdChangePeersRequest(Context context, ChangePeerV2 changes, IRegionEventListener events)
    : ChangePeersRequest(context, TimeSpan.MaxValue)
{
    public override ChangePeerV2Request Changes { get; } =
        new()
        {
            Changes =
            {
                changes.Changes.Select(c => new ChangePeerRequest { ChangeType = c.ChangeType, Peer = c.Peer }),
            },
        };

    public override void Succeed(Region region) { }

    public override void Fail(Error error) =>
        events.PdStepFailed(Context.RegionId, $"change the peers ({Changes})", error.Message);
}

/// <summary>A leader transfer that PD wants. PD sees from the next heartbeat's sender whether it succeeded.</summary>
internal sealed class PdTransferLeaderRequest(Context context, MetaPeer to, IRegionEventListener events)
    : TransferLeaderRequest(context, TimeSpan.MaxValue)
{
    public override MetaPeer To => to;

    public override void Succeed() { }

    public override void Fail(Error error) =>
        events.PdStepFailed(
            Context.RegionId,
            $"transfer the leadership to peer {to.Id} on store {to.StoreId}",
            error.Message
        );
}

/// <summary>
/// A merge into another region that PD wants. PD sees the result from the heartbeats of both regions.
/// </summary>
internal sealed class PdMergeRequest(Context context, Region target, IRegionEventListener events)
    : MergeRequest(context, TimeSpan.MaxValue)
{
    public override Region Target => target;

    public override void Succeed() { }

    public override void Fail(Error error) =>
        events.PdStepFailed(Context.RegionId, $"merge into region {target.Id}", error.Message);
}

/// <summary>A split that PD wants, at region keys.</summary>
internal sealed class PdSplitRequest(Context context, IReadOnlyList<ByteString> keys, IRegionEventListener events)
    : SplitRequest(context, TimeSpan.MaxValue)
{
    public override IReadOnlyList<ByteString> SplitKeys => keys;

    public override void Succeed(IReadOnlyList<Region> regions) { }

    public override void Fail(Error error) =>
        events.PdStepFailed(Context.RegionId, $"split into {keys.Count + 1} regions", error.Message);
}

/// <summary>A split that the region's leader wants, because the region is too large or has too many requests.</summary>
internal sealed class AutoSplitRequest(
    Context context,
    IReadOnlyList<ByteString> keys,
    SplitReason reason,
    IRegionEventListener events
) : SplitRequest(context, TimeSpan.MaxValue)
{
    public override IReadOnlyList<ByteString> SplitKeys => keys;

    public override SplitReason Reason => reason;

    public override void Succeed(IReadOnlyList<Region> regions) { }

    public override void Fail(Error error) => events.SplitFailed(Context.RegionId, error.Message);
}

/// <summary>Records a GC in the log. If that fails, the region is only collected once more.</summary>
internal sealed class RecordGcRequest(Context context, GcResult result) : RegionRequest(context, TimeSpan.MaxValue)
{
    public AdminRequest Command => new() { CmdType = AdminCmdType.FinishGc, GcResult = result };

    public override void Fail(Error error) { }
}
