using TiKvActors.Protocol.RaftServerpb;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>Reads and syncs the data engine for <see cref="PeerMerge"/>.</summary>
internal sealed class MergeJobs(PeerContext context, PeerMerge peerMerge, IPeerWorkers workers)
{
    public sealed record MergeStored(ulong Index);

    public sealed record MergeCompared(RegionLocalState? Source, RegionLocalState? Target);

    public sealed record MergeTargetRead(MergeRequest Request, RegionLocalState? Target);

    private readonly List<MergeRequest> _mergesWanted = [];
    private bool _isComparingMerge;

    /// <summary>The requests whose targets are being read.</summary>
    public IEnumerable<MergeRequest> Waiting => _mergesWanted;

    public void CarryOut(PeerOutput output)
    {
        foreach (var wanted in output.MergesWanted)
            ReadMergeTarget(wanted);
        if (output.SyncMerge is { } merge)
            SyncMerge(merge);
        if (output.MergeToCompare is { } compared)
            CompareMerge(compared);
    }

    private void ReadMergeTarget(MergeRequest request)
    {
        _mergesWanted.Add(request);
        var engine = context.Engine;
        var targetId = request.Target.Id;
        workers.RunSlow("reading the target of a merge", () =>
            new MergeTargetRead(request, engine.ReadRegionState(targetId))
        );
    }

    public void OnTargetRead(MergeTargetRead read)
    {
        _mergesWanted.Remove(read.Request);
        peerMerge.Propose(read.Request, read.Target);
    }

    private void SyncMerge(ulong index)
    {
        context.FailPoints.Hit(MergeFailPoints.BeforeMergeSync);
        var engine = context.Engine;
        workers.RunSync("syncing a merge", () =>
        {
            engine.Sync();
            return new MergeStored(index);
        });
    }

    public void OnStored(MergeStored stored)
    {
        context.FailPoints.Hit(MergeFailPoints.MergeSynced);
        peerMerge.Stored(stored.Index);
    }

    /// <summary>Reads the states of the source and the target of a merge, unless that is already in progress.</summary>
    private void CompareMerge(MergeState merge)
    {
        if (_isComparingMerge)
            return;
        _isComparingMerge = true;
        var engine = context.Engine;
        var regionId = context.RegionId;
        workers.RunSlow("comparing the regions of a merge", () =>
        {
            using var snapshot = engine.NewSnapshot();
            return new MergeCompared(snapshot.ReadRegionState(regionId), snapshot.ReadRegionState(merge.Target.Id));
        });
    }

    public void OnCompared(MergeCompared compared)
    {
        context.FailPoints.Hit(MergeFailPoints.MergeCompared);
        _isComparingMerge = false;
        peerMerge.Compare(compared.Source, compared.Target);
    }

    /// <summary>Drops the comparison for a merge that a snapshot has ended. The next merge needs new ones.</summary>
    public void DropComparison() => _isComparingMerge = false;
}
