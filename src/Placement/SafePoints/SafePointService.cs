using Google.Protobuf;
using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keyspacepb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.SafePoints;

/// <summary>
/// Answers requests for safe points and barriers, in the newer and the older API (docs/internals/architecture.md).
/// </summary>
internal sealed class SafePointService(
    SafePointTable points,
    KeyspaceTable keyspaces,
    PdIncarnations incarnations,
    GcPlanner gc
)
{
    private const uint AllKeyspaces = uint.MaxValue;

    // ---- The newer API

    public void GetState(GetGCStateRequest request, PdCall<GetGCStateResponse> call)
    {
        if (CheckScope(request.KeyspaceScope, call, advances: false))
            call.Response.GcState = SharedState(request.ExcludeGcBarriers, call.Wall);
        call.Response.NowMillis = (ulong)call.Wall;
        gc.AddStatus(call.Response);
    }

    public void GetAllStates(GetAllKeyspacesGCStatesRequest request, PdCall<GetAllKeyspacesGCStatesResponse> call)
    {
        call.Response.GcStates.Add(SharedState(request.ExcludeGcBarriers, call.Wall));
        var enabled = keyspaces.All.Where(k => k.State == KeyspaceState.Enabled);
        call.Response.GcStates.AddRange(
            enabled.Select(k => new GCState { KeyspaceScope = new KeyspaceScope { KeyspaceId = k.Id } })
        );
    }

    public void AdvanceTxn(AdvanceTxnSafePointRequest request, PdCall<AdvanceTxnSafePointResponse> call)
    {
        if (!CheckScope(request.KeyspaceScope, call, advances: true))
            return;
        var decision = AdvanceForClient(request.Target, call.Wall);
        if (!Record(decision, call))
            return;
        call.Response.OldTxnSafePoint = points.Txn;
        call.Response.NewTxnSafePoint = decision.Txn;
        if (decision.Blocker is { } blocker)
            call.Response.BlockerDescription = Describe(blocker, call.Wall);
    }

    public void AdvanceGc(AdvanceGCSafePointRequest request, PdCall<AdvanceGCSafePointResponse> call)
    {
        if (!CheckScope(request.KeyspaceScope, call, advances: true))
            return;
        var decision = points.AdvanceGc(request.Target);
        if (gc.FinishesRunsOfClients && !request.HasResolvedKeyspaces)
            decision = decision with { Event = null };
        if (Record(decision, call))
        {
            call.Response.OldGcSafePoint = points.Gc;
            call.Response.NewGcSafePoint = decision.Gc;
        }
    }

    public void SetBarrier(SetGCBarrierRequest request, PdCall<SetGCBarrierResponse> call)
    {
        if (!CheckScope(request.KeyspaceScope, call, advances: false))
            return;
        var decision = points.SetBarrier(request.BarrierId, request.BarrierTs, request.TtlSeconds, call.Wall);
        if (Record(decision, call) && decision.Event is { } change)
            call.Response.NewBarrierInfo = InfoOf(change.Barriers[0], call.Wall);
    }

    public void DeleteBarrier(DeleteGCBarrierRequest request, PdCall<DeleteGCBarrierResponse> call)
    {
        if (!CheckScope(request.KeyspaceScope, call, advances: false))
            return;
        if (Record(points.RemoveBarrier(request.BarrierId), call) && points.Find(request.BarrierId) is { } deleted)
            call.Response.DeletedBarrierInfo = InfoOf(deleted, call.Wall);
    }

    // ---- The older API

    public void GetGcSafePoint(GetGCSafePointRequest request, PdCall<GetGCSafePointResponse> call) =>
        call.Response.SafePoint = points.Gc;

    public void UpdateGcSafePoint(UpdateGCSafePointRequest request, PdCall<UpdateGCSafePointResponse> call)
    {
        var target = request.SafePoint;
        var decision = gc.FinishesRunsOfClients
            ? AdvanceForClient(Math.Max(target, points.Txn), call.Wall)
            : WithClientBarrier(points.AdvanceBoth(target, call.Wall), target, call.Wall);
        if (!Record(decision, call))
            return;
        // Clients other than TiDB compare the response with their target, so they get the value that PD's run will set.
        call.Response.NewSafePoint = gc.StartsRuns ? Math.Clamp(target, decision.Gc, decision.Txn) : decision.Gc;
    }

    /// <summary>
    /// Responds with the lowest safe point of all services. This is the barrier that has just blocked the transaction
    /// safe point, or else the transaction safe point itself, because no barrier is below it. A service that asks for a
    /// lower safe point gets no error; it sees from the response that it is too late.
    /// </summary>
    public void UpdateService(UpdateServiceGCSafePointRequest request, PdCall<UpdateServiceGCSafePointResponse> call)
    {
        var id = request.ServiceId.ToStringUtf8();
        var target = Math.Max(request.SafePoint, points.Txn);
        var wall = call.Wall;
        var decision = id switch
        {
            _ when ByteString.CopyFromUtf8(id) != request.ServiceId => points.Refuse("a service's id must be UTF-8"),
            SafePointTable.GcWorker when request.TTL != long.MaxValue => points.Refuse(
                $"the safe point of {id} never expires: its TTL must be {long.MaxValue}, not {request.TTL}"
            ),
            SafePointTable.GcWorker => AdvanceForClient(target, wall),
            _ when request.TTL <= 0 => points.RemoveBarrier(id),
            _ when IsOfBr(id) => points.Refuse(
                "BR and the statements BACKUP and RESTORE are not supported: use tkv backup and tkv restore"
            ),
            _ when request.SafePoint < points.Txn => new SafePointDecision(points.Txn, points.Gc),
            _ => points.SetBarrier(id, request.SafePoint, request.TTL, wall),
        };
        if (!Record(decision, call))
            return;
        var lowest = decision.Blocker is { } blocker
            ? InfoOf(blocker, wall)
            : new GCBarrierInfo
            {
                BarrierId = SafePointTable.GcWorker,
                BarrierTs = decision.Txn,
                TtlSeconds = long.MaxValue,
            };
        call.Response.ServiceId = ByteString.CopyFromUtf8(lowest.BarrierId);
        call.Response.TTL = lowest.TtlSeconds;
        call.Response.MinSafePoint = lowest.BarrierTs;
    }

    // ---- Both

    private SafePointDecision AdvanceForClient(ulong target, long wall) =>
        WithClientBarrier(points.AdvanceTxn(target, wall, isOfClient: true), target, wall);

    /// <summary>
    /// Keeps PD from removing the versions that a client with its own GC still wants, even if PD is already ahead.
    /// </summary>
    private SafePointDecision WithClientBarrier(SafePointDecision decision, ulong target, long wall) =>
        RefuseFuture(target, wall) ?? points.MoveClientBarrier(decision, gc.StartsRuns ? target : null, wall);

    /// <summary>
    /// Returns whether the request applies to the safe points that all keyspaces share; if not, fails the call. No
    /// keyspace has safe points of its own. As in TiKV's PD, reads and barriers of a single keyspace therefore use the
    /// shared ones, and requests to advance the safe point of a single keyspace are refused.
    /// </summary>
    private bool CheckScope(KeyspaceScope? scope, PdCall call, bool advances)
    {
        if (scope is null || scope.KeyspaceId == AllKeyspaces)
            return true;
        if (keyspaces.Find(scope.KeyspaceId) is not { } keyspace)
            call.FailNoKeyspace(scope.KeyspaceId);
        else if (advances)
            call.Fail(
                ErrorType.Unknown,
                $"keyspace {keyspace.Name} has no safe points of its own: all keyspaces share them"
            );
        return !call.HasFailed;
    }

    /// <summary>
    /// Refuses a target that is beyond all issued timestamps. Safe points never decrease, so it would block every
    /// future transaction.
    /// </summary>
    /// <returns>Null if the target is not in the future.</returns>
    private SafePointDecision? RefuseFuture(ulong target, long wall)
    {
        var end = Math.Max(
            points.Txn,
            (ulong)TimestampLayout.Compose(Math.Max(incarnations.TimestampWindowEnd, wall), 0)
        );
        return target <= end
            ? null
            : points.Refuse(
                $"safe point {target} is beyond every timestamp that PD has issued (up to {end}): "
                    + "no transaction could begin any more"
            );
    }

    /// <summary>
    /// Adds the decision's event to the call, even after a refusal. Nothing changes until the event is applied.
    /// </summary>
    /// <returns>False if the decision is a refusal.</returns>
    private static bool Record(SafePointDecision decision, PdCall call)
    {
        if (decision.Refusal is { } reason)
            call.Fail(ErrorType.Unknown, reason);
        if (decision.Event is { } change)
            call.Events.Add(change);
        return !call.HasFailed;
    }

    private GCState SharedState(bool excludesBarriers, long wall)
    {
        var state = new GCState
        {
            KeyspaceScope = new KeyspaceScope { KeyspaceId = AllKeyspaces },
            TxnSafePoint = points.Txn,
            GcSafePoint = points.Gc,
        };
        if (!excludesBarriers)
            state.GcBarriers.AddRange(points.Barriers(wall).Select(b => InfoOf(b, wall)));
        return state;
    }

    private static GCBarrierInfo InfoOf(GcBarrier barrier, long wall) =>
        new()
        {
            BarrierId = barrier.Id,
            BarrierTs = barrier.Ts,
            TtlSeconds = SafePointTable.TtlSeconds(barrier, wall),
        };

    private static string Describe(GcBarrier barrier, long wall) =>
        $"barrier {barrier.Id} at {barrier.Ts}, "
        + (
            barrier.ExpiresAt == 0
                ? "which never expires"
                : $"which expires in {SafePointTable.TtlSeconds(barrier, wall)} s"
        );

    /// <summary>
    /// Returns whether a service is TiDB's backup tool. This call is the only one whose error the tool shows: it would
    /// retry a refused backup forever, and a restore would first create empty tables.
    /// </summary>
    private static bool IsOfBr(string id) =>
        id.StartsWith("br-", StringComparison.Ordinal) && Guid.TryParse(id[3..], out _);
}
