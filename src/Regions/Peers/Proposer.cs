using Google.Protobuf;
using TiKvActors.Protocol.Commands;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Monitoring;
using TiKvActors.Regions.Scheduler;

namespace TiKvActors.Regions.Peers;

/// <summary>Appends commands to the leader's log. Writes that arrive together share one entry.</summary>
internal sealed class Proposer(
    Replica replica,
    RaftNode raft,
    RequestValidator validator,
    TxnScheduler scheduler,
    ProposalQueue proposals
)
{
    // Writes that will share the next entry.
    private readonly List<RegionRequest> _openBatch = [];
    private RaftCmdRequest _openCommand = new();
    private int _openBatchBytes;

    // If not 0, the term in which a latched request of the open batch was decided. The batch must be proposed in the
    // same term.
    private ulong _openBatchTerm;

    /// <summary>The index of this peer's last proposal that may change which commands the region accepts.</summary>
    private ulong _lastAdminIndex;

    private ProposeResult _lastData;

    public IReadOnlyList<RegionRequest> OpenBatch => _openBatch;

    /// <summary>The index of the last proposal that adds data; 0 if there is none in the current term.</summary>
    public ulong LastDataIndex => _lastData.Term == raft.Term ? _lastData.Index : 0;

    /// <inheritdoc cref="ITxnSchedulerHost.MayRefuseNextEntry"/>
    public bool MayRefuseNextEntry => !raft.HasAppliedInTerm || replica.AppliedIndex < _lastAdminIndex;

    public void AddToBatch(RegionRequest request, IReadOnlyList<Request> mutations, int bytes, ulong gcSafePoint = 0)
    {
        request.Timeline?.Enter(RequestStage.Propose);
        if (_openBatch.Count > 0 && _openBatchBytes + bytes > replica.Config.MaxProposalBytes)
            ProposeOpenBatch();
        if (request is LatchedRequest)
            _openBatchTerm = raft.Term;
        _openBatch.Add(request);
        _openCommand.Requests.AddRange(mutations);
        _openCommand.GcSafePoint = Math.Max(_openCommand.GcSafePoint, gcSafePoint);
        _openBatchBytes += bytes;
    }

    public void ProposeOpenBatch()
    {
        if (_openBatch.Count == 0)
            return;
        var batch = _openBatch.ToArray();
        var command = _openCommand;
        var bytes = _openBatchBytes;
        var term = _openBatchTerm;
        ClearBatch();
        Propose(batch, command, bytes, term, announceCommit: false);
    }

    public void ClearBatch()
    {
        _openBatch.Clear();
        _openCommand = new RaftCmdRequest();
        _openBatchBytes = 0;
        _openBatchTerm = 0;
    }

    public void Propose(
        RegionRequest[] requests,
        RaftCmdRequest command,
        long bytes = 0,
        ulong requiredTerm = 0,
        bool announceCommit = true
    )
    {
        command.Header = replica.CommandHeader();
        var result = raft.Propose(RaftCommandCodec.Encode(command), requiredTerm, announceCommit: announceCommit);
        if (result.Accepted && command.AdminRequest is not null)
            _lastAdminIndex = result.Index;
        Track(result, requests, bytes);
    }

    /// <summary>Proposes a command that gives keys to other regions: a split, or the first step of a merge.</summary>
    public void ProposeRangeChange(RegionRequest request, AdminRequest command)
    {
        // The accepted writes carry the old epoch, so they go first.
        ProposeOpenBatch();
        // The other regions take over only the rows. So the locks that are only in memory have to be replicated.
        scheduler.ProposeMemoryLocks();
        proposals.RangeChanges++;
        Propose([request], new RaftCmdRequest { AdminRequest = command });
    }

    /// <summary>Proposes a command that may change the epoch, and for which no request waits.</summary>
    public ProposeResult ProposeAdmin(AdminRequest command)
    {
        // The accepted writes carry the old epoch.
        ProposeOpenBatch();
        var result = raft.Propose(replica.Encode(command));
        if (result.Accepted)
            _lastAdminIndex = result.Index;
        return result;
    }

    /// <summary>Proposes to ingest the files of an upload, which this peer must have.</summary>
    /// <param name="ingestion">What watchers are told; null if an import has fenced the region.</param>
    public ProposeResult ProposeIngestion(SstUploadRequest request, ImportedFiles files, RangeDeletion? ingestion)
    {
        scheduler.NoteUnknownWrites(request.CommitTs);
        scheduler.NoteImportedRows();
        var command = new AdminRequest { CmdType = AdminCmdType.IngestFiles, Ingestion = ingestion };
        var result = raft.Propose(replica.Encode(command), requiredTerm: files.Term, files.ToByteString());
        if (result.Accepted && ingestion is not null)
            scheduler.NoteIngestion(result.Index);
        Track(result, [request], 0);
        return result;
    }

    /// <param name="request">Null if no request waits for the change.</param>
    public void ProposeConfChange(ChangePeersRequest? request, ChangePeerV2Request changes)
    {
        var command = new AdminRequest { CmdType = AdminCmdType.ChangePeerV2, ChangePeerV2 = changes };
        var result = raft.ProposeConfChange(RegionTransitions.ToConfChange(changes), 0, replica.Encode(command));
        Track(result, request is null ? [] : [request], 0);
    }

    private void Track(ProposeResult result, RegionRequest[] requests, long bytes)
    {
        if (!result.Accepted)
        {
            foreach (var request in requests)
                proposals.Settle(request, replica.ErrorOf(result.Refusal, bytes));
            return;
        }

        if (Array.Exists(requests, request => request is not SplitRequest && validator.NeedsRoom(request)))
            _lastData = result;
        proposals.ReportGoneFromLog(result.Index);
        proposals.Add(result, requests, endsEarly: !MayRefuseNextEntry);
        foreach (var request in requests)
        {
            request.MinAppliedIndex = result.Index;
            request.Timeline?.EnterLog(result.Index);
        }
    }
}
