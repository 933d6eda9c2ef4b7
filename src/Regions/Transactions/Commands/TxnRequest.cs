using Google.Protobuf;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>Runs a Percolator command in its region, step by step, and answers the client.</summary>
internal sealed class TxnRequest(IRegionRequest message, TxnCommand command, TimeSpan deadline, RequestScope scope)
    : LatchedRequest(message.Context, deadline)
{
    /// <summary>The memory of the objects of a <see cref="KeyError"/> with a lock.</summary>
    private const int ErrorObjectBytes = 400;

    /// <summary>Longer region keys enter the record cache only when they are read.</summary>
    private const int MaxPrecachedKeyBytes = 512;

    private TxnCommand _command = command;
    private TxnDecision? _decision;
    private TxnCommand? _next;
    private IMessage? _response;

    public override IReadOnlyList<ByteString> Keys => _command.Keys;

    public override IReadOnlyList<ByteString> ReadKeys => _command.ReadKeys;

    public override IKeyChooser? KeyChooser => _command as IKeyChooser;

    // Only commands write transactional rows. Deletes of whole ranges ignore transactions.
    public override bool MayConflictWithBlindWrites => false;

    public override ulong ReadTs => _command.ReadTs;

    // GC isn't quick even for a few keys: each can have any number of versions. Values can have megabytes.
    public override bool CanRunInline =>
        base.CanRunInline
        && message is not Protocol.FenceRegionRequest
        && message is not (GCRequest or PessimisticLockRequest { ReturnValues: true, Mutations.Count: > 1 })
        && _command is not LockAvailableKeys { Keys.Count: > 1 };

    public override bool IsScan =>
        base.IsScan
        || message
            is GCRequest
                or Protocol.FenceRegionRequest
                or PessimisticLockRequest { Mutations.Count: > MaxPointKeys };

    public override bool AddsData =>
        message is PrewriteRequest or PessimisticLockRequest or LockAvailableRequest or FlashbackToVersionRequest;

    public override bool MayUseReserve =>
        message is PrewriteRequest
            ? AddedBytes == 0 || Context.DiskFullOpt != DiskFullOpt.NotAllowedOnFull
            : message is PessimisticLockRequest or LockAvailableRequest;

    public override int AddedBytes =>
        message is PrewriteRequest prewrite
            ? prewrite.Mutations.Sum(m => m.Op is Op.Put or Op.Insert ? m.Key.Length + m.Value.Length : 0)
            : 0;

    // Commits and rollbacks never wait, because they release locks.
    public override int ReplicatedBytes =>
        message is PrewriteRequest prewrite ? prewrite.Mutations.Sum(m => m.Key.Length + m.Value.Length) : 0;

    public override bool ClientWillRetry =>
        _response
            is PessimisticLockResponse
            {
                Errors: [{ Conflict.Reason: WriteConflict.Types.Reason.PessimisticRetry }, ..]
            };

    public override bool MayDeadlock => message is not PessimisticLockRequest { IsFirstLock: true, Mutations.Count: 1 };

    public override TimeSpan TimeoutAfterNewOwner =>
        TimeSpan.FromMilliseconds((message as PessimisticLockRequest)?.WaitTimeoutAfterNewOwner ?? 0);

    public override ulong ReleasingStartTs => message is PessimisticRollbackRequest given ? given.StartVersion : 0;

    public override void Decide(IDataSnapshot snapshot, LeaderView peer, MonotonicClock clock)
    {
        peer.RecentWriteFilter?.IncludeStored(snapshot, peer.Region.Id);
        using var reader = new MvccReader(snapshot, peer.InMemoryPessimisticLocks)
        {
            Bounds = Keys.Count > 0 && ReadKeys.Count == 0 ? (Keys[0], Keys[^1]) : null,
            RecentWriteFilter = peer.RecentWriteFilter,
            KnownLocks = peer.KnownLocks,
            Cleared = peer.Cleared,
        };
        scope.DiscardRows();
        _command.Scope = scope;
        _decision = _command.Decide(reader, peer.Region);
        var writes = _decision is TxnDecision.CommitAboveReads or TxnDecision.Respond { Writes: not null };
        if (writes && message is PrewriteRequest prewrite && !Context.NotFillCache)
            CacheNextCommits(prewrite, reader);
        var response = (_decision as TxnDecision.Respond)?.Response ?? (_decision as TxnDecision.WaitForLock)?.Refusal;
        // Without memory, the response becomes an error, so the command must neither write nor wait.
        if (!scope.TryReserveRow(MemoryOfLocks(response)))
            _decision = new TxnDecision.Respond(Protocol.ResponseTypeLookup.ResponseTo(message));
        else if (
            peer.NextOwner is TxnRequest next
            && _command is Commit commit
            && response is CommitResponse { Error: null }
        )
            Handover = next.Follow(commit, reader, peer.Region);
    }

    /// <summary>Leaves out keys without a value, such as most index entries, which only scans read.</summary>
    private static void CacheNextCommits(PrewriteRequest prewrite, MvccReader reader)
    {
        Span<byte> key = stackalloc byte[MaxPrecachedKeyBytes];
        for (var i = 0; i < prewrite.Mutations.Count; i++)
        {
            var mutation = prewrite.Mutations[i];
            var isPut = mutation is { Op: Op.Put or Op.Insert, Value.IsEmpty: false };
            if (isPut && Memcomparable.EncodedLength(mutation.Key.Length) <= key.Length)
                reader.CacheNextCommit(key[..Memcomparable.Encode(mutation.Key.Span, key)], mutation.Value.Length);
        }
    }

    /// <summary>Decides this waiting request on the commit's thread, without changing it.</summary>
    private LockHandover? Follow(Commit commit, MvccReader reader, Region region) =>
        message is PessimisticLockRequest { Mutations.Count: 1 } wanted
        && new PessimisticLock(wanted).DecideAfter(commit, reader, region) is { } granted
            ? new LockHandover(this, Write(granted.Writes), granted.Response)
            : null;

    /// <summary>Returns the memory of the locks that a response reports, which can far exceed its request.</summary>
    private static int MemoryOfLocks(IMessage? response) =>
        response switch
        {
            IKeyErrorsResponse { Errors.Count: > 0 and var errors } => response.CalculateSize()
                + errors * ErrorObjectBytes,
            CheckTxnStatusResponse { LockInfo.Secondaries.Count: var keys } => response.CalculateSize()
                + keys * RequestScope.KeyObjectBytes,
            _ => 0,
        };

    public override Error? CheckOpen(Region region) =>
        message is Protocol.FenceRegionRequest ? null : ImportFence.CheckOpen(region) ?? CheckFlashback(region);

    private Error? CheckFlashback(Region region) =>
        (message, _command) switch
        {
            // A new flashback may replace one that was abandoned.
            (PrepareFlashbackToVersionRequest, PrepareFlashback) => null,
            (PrepareFlashbackToVersionRequest m, _) => CheckFlashback(region, m.StartTs),
            // The flashback may have finished already, and its client retries the request.
            (FlashbackToVersionRequest m, Flashback { IsFirst: true }) when m.StartTs == region.FlashbackStartTs =>
                null,
            (FlashbackToVersionRequest m, _) => CheckFlashback(region, m.StartTs),
            _ => base.CheckOpen(region),
        };

    private static Error? CheckFlashback(Region region, ulong startTs) =>
        region.IsInFlashback && region.FlashbackStartTs == startTs
            ? null
            : RegionTransitions.CheckFlashback(region, region.IsInFlashback ? 0 : RegionTransitions.FlashbackFlag);

    public override bool CommitsAboveReads => _decision is TxnDecision.CommitAboveReads;

    public override LatchedDecision Conclude(ulong? highestReadTs)
    {
        var decision = _decision is TxnDecision.CommitAboveReads timed
            ? timed.ChooseCommitTs(highestReadTs)
            : _decision;
        if (decision is not TxnDecision.SetFlashback flashback)
            return Conclude(decision);
        Conclude(flashback.Then);
        return new LatchedDecision.SetFlashback(flashback.StartTs);
    }

    private LatchedDecision Conclude(TxnDecision? decision)
    {
        switch (decision)
        {
            case TxnDecision.Respond response:
                _response = response.Response;
                return Write(response.Writes, response.AsyncCommitTs);
            case TxnDecision.Next next:
                _next = next.Command;
                return Write(next.Writes);
            case TxnDecision.Unfence unfence:
                _response = new Protocol.FenceRegionResponse();
                return new LatchedDecision.Unfence(unfence.Fence);
            case TxnDecision.WaitForLock wait:
                _response = wait.Refusal;
                _command = wait.Then;
                return new LatchedDecision.Wait(wait.Key, wait.StartTs, wait.Lock.StartTs, wait.Timeout);
            default:
                throw new InvalidOperationException(
                    $"{_command.GetType().Name} returned an unknown decision: {decision}"
                );
        }
    }

    public override bool HasNextStep()
    {
        if (_next is null)
            return false;
        _command = _next;
        _next = null;
        return true;
    }

    public override void Complete() => scope.Respond(_response!);

    public override void Deadlocked(Deadlock deadlock)
    {
        var refusal = (IKeyErrorsResponse)Protocol.ResponseTypeLookup.ResponseTo(message);
        refusal.Errors.Add(new KeyError { Deadlock = deadlock });
        _response = refusal;
    }

    public override void Granted(LockHandover handover) => _response = handover.Response;

    public override void Fail(Error error) => scope.Responder.Respond(RequestScope.Fail(message, error));

    public override void FailRead(string reason) => scope.Responder.Respond(scope.Fail(message, reason));

    private static LatchedDecision.Write Write(TxnWriteBatch? writes, ulong asyncCommitTs = 0) =>
        writes is null
            ? new LatchedDecision.Write([], 0)
            : new LatchedDecision.Write(writes.Mutations, writes.Bytes)
            {
                AsyncCommitTs = asyncCommitTs,
                Unlocked = writes.Unlocked,
                Locked = writes.Locked,
                Pessimistic = writes.Pessimistic,
                GcSafePoint = writes.GcSafePoint,
            };
}
