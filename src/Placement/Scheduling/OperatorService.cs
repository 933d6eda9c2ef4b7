using Google.Protobuf;
using TiKvActors.Placement.Checkers;
using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Schedulers;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Scheduling;

/// <summary>Lists, begins and cancels operators for administrators and clients.</summary>
internal sealed class OperatorService(
    RegionTable regions,
    OperatorTable operators,
    ClusterViewFactory views,
    OperatorController controller
)
{
    private readonly Scatterer _scatterer = new();

    public void List(ListOperatorsRequest request, PdCall<ListOperatorsResponse> call) =>
        call.Response.Operators.AddRange(
            operators
                .Running.OrderByDescending(o => o.Began)
                .Concat(request.WithEnded ? operators.Ended : [])
                .Where(o => request.RegionId == 0 || o.Goal.RegionId == request.RegionId)
                .Select(o => o.Describe(call.Now))
        );

    public void Get(GetOperatorRequest request, PdCall<GetOperatorResponse> call)
    {
        var found = operators.Find(request.RegionId)
            ?? operators.Ended.FirstOrDefault(o => o.Goal.RegionId == request.RegionId);
        if (found is null)
        {
            call.Fail(ErrorType.RegionNotFound, $"PD has no operator for region {request.RegionId}");
            return;
        }

        var response = call.Response;
        response.RegionId = request.RegionId;
        response.Desc = ByteString.CopyFromUtf8(found.Goal.Kind);
        response.Kind = ByteString.CopyFromUtf8(found.Goal.Stores.Count > 0 ? "region" : "leader");
        response.Status = found.Status;
    }

    public void Add(AddOperatorRequest request, PdCall<AddOperatorResponse> call)
    {
        if (regions.Find(request.RegionId) is not { } info)
        {
            call.FailNoRegion(request.RegionId);
            return;
        }

        var view = views.Exact(call.Now, ignoresPauses: true);
        if (CheckCanBegin(request, info, view) is { } reason)
        {
            call.FailInvalid(reason);
            return;
        }

        if (request.CheckOnly)
            return;
        var begun = controller.Begin(GoalOf(request, info, view), call.Events, call.Now);
        if (begun.Status is OperatorStatus.Running or OperatorStatus.Success)
            call.Response.Operator = begun.Describe(call.Now);
        else
            call.FailInvalid($"region {request.RegionId} cannot change now: {begun.Detail}");
    }

    public void Cancel(CancelOperatorRequest request, PdCall<CancelOperatorResponse> call)
    {
        if (
            operators.End(request.RegionId, OperatorStatus.Cancel, "an administrator has cancelled it", call.Now) is
            { } ended
        )
            call.Response.Operator = ended.Describe(call.Now);
        else
            call.Fail(ErrorType.EntryNotFound, $"region {request.RegionId} has no running operator");
    }

    /// <summary>
    /// Starts to spread the regions over the stores. Clients ask for the operators' states with <see cref="Get"/>.
    /// </summary>
    public void Scatter(ScatterRegionRequest request, PdCall<ScatterRegionResponse> call)
    {
#pragma warning disable CS0612 // Old clients name one region here.
        IReadOnlyList<ulong> ids = request.RegionsId.Count > 0 ? request.RegionsId : [request.RegionId];
#pragma warning restore CS0612
        var failed = call.Response.FailedRegionsId;
        foreach (var id in ids)
        {
            if (regions.Find(id) is not { } info)
            {
                failed.Add(id);
                continue;
            }

            // A region that is changing already, or whose leader is unknown, stays where it is.
            var view = views.Exact(call.Now, ignoresPauses: true);
            if (view.IsMovable(info))
                controller.Begin(
                    _scatterer.Place(view, info, Scatterer.Kind, ScheduleLimitKind.Region),
                    call.Events,
                    call.Now
                );
        }

        if (failed.Count == ids.Count)
            call.FailNoRegion(ids[0]);
        call.Response.FinishedPercentage = (ulong)(100 * (ids.Count - failed.Count) / ids.Count);
    }

    private OperatorGoal GoalOf(AddOperatorRequest request, TrackedRegion info, ClusterView view)
    {
        if (request.Scatter)
            return _scatterer.Place(view, info, OperatorGoal.Admin, ScheduleLimitKind.None);
        var voters = info.Voters.ToList();
        var goal = new OperatorGoal(
            request.RegionId,
            OperatorGoal.Admin,
            "an administrator requested it",
            ScheduleLimitKind.None
        )
        {
            Leader = request.LeaderStoreId,
            MergeInto = request.MergeIntoRegionId,
            // A merge also moves the learners.
            OriginalStores = request.MergeIntoRegionId != 0 ? [.. info.Region.StoreIds()] : voters,
        };
        return request.ToStoreId == 0 ? goal : goal.Moving(info, request.FromStoreId, request.ToStoreId);
    }

    /// <returns>Null if the operator can begin.</returns>
    private string? CheckCanBegin(AddOperatorRequest request, TrackedRegion info, ClusterView view)
    {
        var isTransfer = request.LeaderStoreId != 0;
        var isMove = request.FromStoreId != 0 || request.ToStoreId != 0;
        var isMerge = request.MergeIntoRegionId != 0;
        if (new[] { isTransfer, isMove, request.Scatter, isMerge }.Count(isWanted => isWanted) != 1)
            return "say what to do: transfer the leader, move a peer, scatter the region, or merge it";
        if (info.Leader is null)
            return $"no leader of region {info.Id} has reported since PD started";
        if (isTransfer)
            return CheckCanTransfer(info, request.LeaderStoreId, view);
        if (isMove)
            return CheckCanMove(info, request.FromStoreId, request.ToStoreId, view);
        if (isMerge)
            return CheckCanMerge(info, request.MergeIntoRegionId, view);
        return null;
    }

    private static string? CheckCanTransfer(TrackedRegion info, ulong storeId, ClusterView view) =>
        view.CheckCanLead(storeId, info, isRequested: true) is { Length: > 0 } reason
            ? $"store {storeId} cannot lead region {info.Id}: {reason}"
            : null;

    private static string? CheckCanMove(TrackedRegion info, ulong from, ulong to, ClusterView view)
    {
        if (!info.Voters.Concat(view.WantedLearners(info)).Contains(from))
            return $"region {info.Id} has no peer on store {from}, or only a learner that no rule wants";
        if (info.Region.HasPeerOn(to))
            return $"region {info.Id} already has a peer on store {to}";
        if (!view.IsUp(to))
            return $"store {to} is not up";
        if (view.CheckDiskSpace(info.Region, [to]) is { Length: > 0 } full)
            return full;
        var (fit, others) = view.RoleOf(info, from);
        if (fit.CheckFits(to, others) is { Length: > 0 } forbidden)
            return forbidden;
        if (!fit.Takes(to, others))
            return $"store {to} {fit.IsolationConflict}";
        return null;
    }

    private string? CheckCanMerge(TrackedRegion info, ulong targetId, ClusterView view)
    {
        var refusal = $"region {info.Id} cannot merge into region {targetId}";
        if (regions.Find(targetId) is not { } target)
            return $"{refusal}, which doesn't exist";
        if (MergeChecker.CheckCompatible(info.Region, target.Region, view) is { } incompatible)
            return $"{refusal}: {incompatible}";
        if (view.CheckDiskSpace(info.Region, target.Region) is { Length: > 0 } full)
            return $"{refusal}: {full}";
        return view.CheckMovable(target) is { Length: > 0 } reason
            ? $"{refusal} while that region is not ready: {reason}"
            : null;
    }
}
