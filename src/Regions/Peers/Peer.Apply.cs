using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Apply;

namespace TiKvActors.Regions.Peers;

/// <summary>Handles what the appliers report: effects of entries on the region, and the outcome of proposals.</summary>
internal sealed partial class Peer
{
    // The terms of the entries that are handed out and not applied yet, with one element for each run of entries of the same term.
    private readonly Queue<(ulong LastIndex, ulong Term)> _applyingTerms = [];

    private void RememberTerms(IReadOnlyList<Entry> entries)
    {
        for (var i = 0; i < entries.Count; i++)
        {
            if (i + 1 == entries.Count || entries[i + 1].Term != entries[i].Term)
                _applyingTerms.Enqueue((entries[i].Index, entries[i].Term));
        }
    }

    /// <summary>
    /// Notes that all entries up to <paramref name="appliedIndex"/> are applied and written. The effects are those of the entries since the last
    /// call, in order.
    /// </summary>
    /// <param name="locks">The number of locks in the region's rows; null if it is not known.</param>
    public void Applied(ulong appliedIndex, IReadOnlyList<ApplyEffect> effects, int? locks, TimeSpan now)
    {
        Invariant.Check(
            appliedIndex > AppliedIndex,
            $"region {Region.Id}, peer {Self.Id}: the applied index must increase, but changed from {AppliedIndex} to {appliedIndex}");
        // The writes in the open batch were accepted under the old epoch, so they must be proposed with it.
        if (effects.Count > 0)
            ProposeOpenBatch();
        foreach (var effect in effects)
            Take(effect, now);
        AppliedIndex = appliedIndex;
        _raft.AdvanceApplied(appliedIndex);
        SettleProposals(appliedIndex, effects);
        var isSplit = effects.Any(e => e is ApplyEffect.Split);
        if (effects.Count > 0 && effects.Any(e => e is ApplyEffect.Merged))
            Scheduler.Merged();
        Scheduler.Applied(isSplit, _raft.HasAppliedInTerm && appliedIndex == CommittedIndex ? locks : null);
        ReleaseAppliedReads(now);
        while (_applyingTerms.TryPeek(out var run) && run.LastIndex <= appliedIndex)
            _applyingTerms.Dequeue();
    }

    private void Take(ApplyEffect effect, TimeSpan now)
    {
        switch (effect)
        {
            case ApplyEffect.PeersChanged changed:
                _raft.ApplyConfChange(changed.Index, changed.Change);
                Region = changed.Region;
                Self = RegionState.FindPeer(Region, Self.Id) ?? Self;
                Out.ReportToPd |= IsLeader;
                if (changed.RemovedSelf)
                    BecomeTombstone();
                break;
            case ApplyEffect.Split split:
                Region = split.Derived;
                Out.RangeChanges.Add(new SplitTask(split.Derived, split.Regions, split.Created, IsLeader));
                Out.ReportToPd |= IsLeader;
                break;
            case ApplyEffect.MergePrepared prepared:
                OnMergePrepared(prepared);
                break;
            case ApplyEffect.Merged merged:
                OnMerged(merged);
                break;
            case ApplyEffect.MergeEnded ended:
                OnMergeEnded(ended);
                break;
            case ApplyEffect.Collected collected:
                Region = collected.Region;
                break;
            case ApplyEffect.FlashbackChanged changed:
                Region = changed.Region;
                break;
            case ApplyEffect.LogCompacted compacted:
                _compactedIndex = Math.Max(_compactedIndex, compacted.CompactIndex);
                WantTruncation(compacted.CompactIndex, compacted.CompactTerm);
                break;
        }
    }

    /// <summary>Answers writes as soon as their entry is committed. Later reads wait until the entry is applied.</summary>
    private void SettleCommitted(ulong committedIndex)
    {
        for (var node = _proposals.First; IsLeader && node is not null && node.Value.Index <= committedIndex; node = node.Next)
        {
            var proposal = node.Value;
            if (!proposal.EndsEarly || proposal.Term != Term)
                continue;
            var requests = proposal.Requests.ToLookup(Scheduler.MayEndEarly);
            node.Value = proposal with { Requests = [.. requests[false]], Answered = [.. requests[true].OfType<WriteRequest>()], EndsEarly = false };
            foreach (var request in requests[true])
            {
                if (request is LatchedRequest latched)
                    Scheduler.EndStep(latched, null);
                else
                    Reply(request, null);
            }
        }
    }

    private void SettleProposals(ulong appliedIndex, IReadOnlyList<ApplyEffect> effects)
    {
        var nextEffect = 0;
        while (_proposals.First is { } node && node.Value.Index <= appliedIndex)
        {
            var proposal = node.Value;
            _proposals.RemoveFirst();
            while (nextEffect < effects.Count && effects[nextEffect].Index < proposal.Index)
                nextEffect++;
            var effect = nextEffect < effects.Count && effects[nextEffect].Index == proposal.Index ? effects[nextEffect] : null;
            var error = TermOfApplying(proposal.Index) == proposal.Term ? (effect as ApplyEffect.Refused)?.Error : Overwritten(proposal);
            Settle(proposal, error, ResultOf(effect));
        }
    }

    private static object? ResultOf(ApplyEffect? effect) => effect switch
    {
        ApplyEffect.Split split => split.Regions,
        ApplyEffect.PeersChanged changed => changed.Region,
        ApplyEffect.Executed executed => executed.Result,
        _ => null,
    };

    private ulong TermOfApplying(ulong index)
    {
        foreach (var (lastIndex, term) in _applyingTerms)
        {
            if (index <= lastIndex)
                return term;
        }

        throw new InvariantViolationException(
            $"region {Region.Id}, peer {Self.Id}: entry {index} was applied, but never handed out for that");
    }

    private void BecomeTombstone()
    {
        if (State == Protocol.RaftServerpb.PeerState.Tombstone)
            return;
        State = Protocol.RaftServerpb.PeerState.Tombstone;
        IsAsleep = false;
        Out.Destroy = true;
        FailAll($"peer {Self.Id} of region {Region.Id} was removed before it could confirm the write");
    }
}
