using TiKvActors.Protocol.Commands;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Liveness;
using TiKvActors.Regions.Scheduler;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// The path of reads and writes through a peer. A read goes to <see cref="Reads"/>, and a blind write to the
/// <see cref="Proposer"/>. A request that reads before it writes goes to the <see cref="Scheduler"/>, which uses both.
/// </summary>
internal sealed class PeerRequestDispatcher : ITxnSchedulerHost
{
    private readonly Replica _replica;
    private readonly RaftNode _raft;
    private readonly RequestValidator _validator;

    public PeerRequestDispatcher(
        Replica replica,
        RaftNode raft,
        PeerLiveness liveness,
        RequestValidator validator,
        RaftSender sender,
        SharedPeerResources store,
        Random random
    )
    {
        _replica = replica;
        _raft = raft;
        _validator = validator;
        Held = new HeldRequests(raft, replica.Config, store.Topology);
        Scheduler = new TxnScheduler(this, replica.Config, store);
        Reads = new PeerReads(replica, raft, validator, Scheduler, sender, random);
        Proposals = new ProposalQueue(replica, raft, Scheduler);
        Links = new FollowerLinks(replica, raft, liveness, store.Links);
        Throttle = new WriteThrottle(replica, Proposals, Links, store.Pressure);
        Proposer = new Proposer(replica, raft, validator, Scheduler, Proposals);
    }

    internal HeldRequests Held { get; }

    public TxnScheduler Scheduler { get; }

    public PeerReads Reads { get; }

    internal ProposalQueue Proposals { get; }

    internal FollowerLinks Links { get; }

    internal WriteThrottle Throttle { get; }

    internal Proposer Proposer { get; }

    public bool HasOutput => Proposer.OpenBatch.Count > 0 || Held.MustRelease || Reads.HasNew || Scheduler.HasOutput;

    public bool NeedsTicks =>
        Reads.NeedsTicks
        || !Scheduler.IsIdle
        || (!_raft.IsLeader && !Proposals.IsEmpty)
        || !Held.IsEmpty
        || !Throttle.IsEmpty;

    /// <summary>Accepts a valid request that may write, unless too many writes wait.</summary>
    public void SubmitWrite(RegionRequest request)
    {
        if (Proposals.CheckLoad(request) is { } busy)
        {
            _replica.Reply(request, busy);
            return;
        }

        Scheduler.CommitAbove(Reads.Progress.EndIdle());
        switch (request)
        {
            case WriteRequest write:
                Proposals.AddPending(write);
                if (write.IsImport)
                {
                    Scheduler.NoteImportedRows();
                    Scheduler.NoteWriteRecords(write.Mutations);
                }

                if (write.IsImport || !Scheduler.WaitsForLatch(write))
                    Proposer.AddToBatch(write, write.Mutations, write.Bytes);
                break;
            case LatchedRequest latched:
                Scheduler.Submit(latched);
                break;
            case MetaWriteRequest meta:
                Proposals.AddPending(meta);
                Proposer.Propose([meta], new RaftCmdRequest { MetaCommand = meta.Command }, meta.Bytes);
                break;
        }
    }

    /// <inheritdoc cref="TxnScheduler.TakeTimestampAbove"/>
    internal ulong? TakeTimestampAbove(ulong minimum, TimeSpan now)
    {
        Scheduler.CommitAbove(Reads.Progress.EndIdle());
        return Scheduler.TakeTimestampAbove(minimum, now);
    }

    public void Tick(TimeSpan now)
    {
        Reads.FailExpired(now);
        Scheduler.Tick(now);
        Proposals.Tick();
        Reads.ResendReadIndexRequests();
    }

    /// <summary>
    /// Hands committed entries out to be applied, and answers the writes that need not wait for that.
    /// </summary>
    public void OnCommitted(IReadOnlyList<Entry> entries)
    {
        Proposals.OnCommitted(entries);
        _replica.Out.Apply = entries;
        _replica.Out.AwaitsApplication |= IsAwaited(entries);
        Reads.OnHandedOut();
    }

    /// <summary>
    /// Returns whether committed entries have to be applied immediately. If not, the applier batches them.
    /// </summary>
    private bool IsAwaited(IReadOnlyList<Entry> entries)
    {
        if (Reads.AwaitsApplication || (_raft.IsLeader && Proposals.WritesAwaitApplication(entries)))
            return true;
        for (var i = 0; i < entries.Count; i++)
        {
            if (!RaftCommandCodec.ChangesRows(entries[i].Data.Span))
                return true;
        }

        return false;
    }

    /// <summary>Continues the requests that have waited for the replica's applied index.</summary>
    public void OnApplied(IReadOnlyList<ApplyEffect> effects, int? locks, TimeSpan now)
    {
        Proposals.OnApplied(_replica.AppliedIndex, effects);
        var isSplit = effects.Count > 0 && effects.Any(e => e is ApplyEffect.Split);
        if (effects.Count > 0 && effects.Any(e => e is ApplyEffect.Merged))
            Scheduler.Merged();
        var hasAppliedAll = _raft.HasAppliedInTerm && _replica.AppliedIndex == _raft.CommittedIndex;
        Scheduler.Applied(_replica.AppliedIndex, isSplit, hasAppliedAll ? locks : null);
        Reads.OnApplied(now);
    }

    public void OnMergePrepared()
    {
        foreach (var request in TakeNeverProposed())
            _replica.Reply(request, RegionErrors.ProposalInMergingMode(_replica.Region.Id));
    }

    public void OnStepDown()
    {
        Proposals.OnRoleChanged();
        foreach (var request in TakeNeverProposed())
            _replica.Reply(request, _replica.NotLeader());
    }

    /// <summary>
    /// Fails every request that still waits, because the peer stops: its store is closing, or the peer is being
    /// destroyed or replaced by a snapshot.
    /// </summary>
    public void FailAll(string reason)
    {
        foreach (var request in TakeNeverProposed().Concat(Held.TakeAll()))
            _replica.Reply(request, RegionErrors.NotLeader(_replica.Region.Id, null));
        Proposals.FailAll(reason);
    }

    /// <summary>
    /// Removes and returns the requests that were never proposed. They are in no log, so that failing them is always
    /// right.
    /// </summary>
    private List<RegionRequest> TakeNeverProposed()
    {
        var requests = Reads.TakeAll();
        requests.AddRange(Proposer.OpenBatch.OfType<WriteRequest>());
        Proposer.ClearBatch();
        requests.AddRange(Scheduler.StepDown(Proposals.Requests.ToHashSet()));
        foreach (var write in requests.OfType<WriteRequest>())
            Proposals.RemovePending(write);
        requests.AddRange(Throttle.TakeAll());
        return requests;
    }

    // ---- what the scheduler needs

    Region ITxnSchedulerHost.Region => _replica.Region;

    ulong ITxnSchedulerHost.Term => _raft.Term;

    bool ITxnSchedulerHost.IsLeader => _raft.IsLeader;

    bool ITxnSchedulerHost.IsTransferring => _raft.IsTransferring;

    bool ITxnSchedulerHost.IsSplitting => Proposals.RangeChanges > 0;

    bool ITxnSchedulerHost.HasUncommitted => Proposer.OpenBatch.Count > 0 || _raft.CommittedIndex < _raft.LastIndex;

    bool ITxnSchedulerHost.MayRefuseNextEntry => Proposer.MayRefuseNextEntry;

    void ITxnSchedulerHost.Read(LatchedRequest request)
    {
        request.MinAppliedIndex = 0;
        if (request.MayConflictWithBlindWrites)
        {
            Proposer.ProposeOpenBatch();
            request.MinAppliedIndex = _raft.LastIndex;
        }

        Reads.Submit(request);
    }

    void ITxnSchedulerHost.Write(LatchedRequest request, LatchedDecision.Write step)
    {
        request.MinAppliedIndex = 0;
        Proposer.AddToBatch(request, step.Mutations, step.Bytes, step.GcSafePoint);
    }

    void ITxnSchedulerHost.Write(WriteRequest request)
    {
        if (_validator.Recheck(request) is { } moved)
            Proposals.Settle(request, moved);
        else
            Proposer.AddToBatch(request, request.Mutations, request.Bytes);
    }

    void ITxnSchedulerHost.Refuse(WriteRequest request, Error error) => Proposals.Settle(request, error);

    void ITxnSchedulerHost.ProposeOpenBatch() => Proposer.ProposeOpenBatch();

    void ITxnSchedulerHost.Propose(RegionRequest request, RaftCmdRequest command, ulong term) =>
        Proposer.Propose([request], command, requiredTerm: term);

    Error ITxnSchedulerHost.ErrorOf(Refusal refusal) => _replica.ErrorOf(refusal, 0);

    void ITxnSchedulerHost.Reply(RegionRequest request, Error? error, object? result) =>
        _replica.Reply(request, error, result);
}
