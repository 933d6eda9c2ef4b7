using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.RaftCmdpb;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Turns a request to split the region into a proposal, once PD has assigned ids to the new regions. Compare BatchSplit
/// in TiKV's components/raftstore/src/store/fsm/apply.rs.
/// </summary>
internal sealed class PeerSplit(Replica replica, RequestValidator validator, Proposer proposer)
{
    /// <summary>The number of splits that wait for ids from PD.</summary>
    private int _splitsWithoutIds;

    public bool IsIdle => _splitsWithoutIds == 0;

    public void Submit(SplitRequest request)
    {
        _splitsWithoutIds++;
        replica.Out.SplitIdsWanted = [.. replica.Out.SplitIdsWanted, request];
    }

    /// <summary>
    /// Proposes a split with the ids that PD has assigned. Called in response to
    /// <see cref="PeerOutput.SplitIdsWanted"/>.
    /// </summary>
    /// <param name="ids">Null if PD did not give any, for the reason <paramref name="refusal"/>.</param>
    public void Propose(SplitRequest request, IReadOnlyList<SplitID>? ids, string refusal = "")
    {
        _splitsWithoutIds--;
        if (ids is null)
        {
            replica.Reply(request, RegionErrors.Other($"region {replica.Region.Id} cannot be split: {refusal}"));
            return;
        }

        if (validator.Check(request) is { } error)
        {
            replica.Reply(request, error);
            return;
        }

        var splits = new BatchSplitRequest { RightDerive = true };
        for (var i = 0; i < request.SplitKeys.Count; i++)
        {
            // The region has been split there before.
            if (request.SplitKeys[i].Equals(replica.Region.StartKey))
                continue;
            splits.Requests.Add(
                new Protocol.RaftCmdpb.SplitRequest
                {
                    SplitKey = request.SplitKeys[i],
                    NewRegionId = ids[i].NewRegionId,
                    NewPeerIds = { ids[i].NewPeerIds },
                }
            );
        }

        if (splits.Requests.Count == 0)
        {
            replica.Reply(request, null, new[] { replica.Region });
            return;
        }

        if (RegionTransitions.Split(replica.Region, splits).Error is { } invalid)
        {
            replica.Reply(request, RegionErrors.Other(invalid));
            return;
        }

        proposer.ProposeRangeChange(request, new AdminRequest { CmdType = AdminCmdType.BatchSplit, Splits = splits });
    }
}
