using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Schedulers;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;

namespace TiKvActors.Placement.Scheduling;

/// <summary>Lists, adds, pauses and removes schedulers for administrators.</summary>
internal sealed class SchedulerService(SchedulerTable schedulers, StoreTable stores, OperatorTable operators)
{
    private const ulong MaxPauseMillis = 10ul * 365 * 24 * 3600 * 1000;

    public void List(ListSchedulersRequest request, PdCall<ListSchedulersResponse> call)
    {
        call.Response.Names.AddRange(SchedulerTable.Names);
        call.Response.Schedulers.AddRange(
            schedulers.All.Select(s => new SchedulerStatus
            {
                Scheduler = s.Description,
                PausedMillis = (ulong)Math.Max(0, s.PausedUntil - call.Wall),
                RunningOperators = (uint)operators.Running.Count(o => o.Goal.Kind == s.Description.Name),
                Finding = s.Finding,
                RangeName = s.RangeName,
            })
        );
    }

    public void Change(ChangeSchedulerRequest request, PdCall<ChangeSchedulerResponse> call)
    {
        var active = request.Scheduler is null ? null : schedulers.Find(request.Scheduler);
        var pauses = request.Change == SchedulerChange.Pause;
        var reason = SchedulerTable.Validate(request.Scheduler, id => stores.Find(id) is not null)
            ?? (Enum.IsDefined(request.Change) ? null : "a scheduler can be added, removed, paused or resumed")
            ?? (
                request.Change != SchedulerChange.Add && active is null
                    ? $"{request.Scheduler!.Name} was not added"
                    : null
            )
            ?? (
                pauses && request.PauseMillis is 0 or > MaxPauseMillis
                    ? "the pause must be between 1 ms and 10 years"
                    : null
            )
            ?? ValidateRangeName(request, active);
        if (reason is not null)
        {
            call.FailInvalid(reason);
            return;
        }

        var changed = new SchedulerChanged
        {
            Scheduler = request.Scheduler,
            Removed = request.Change == SchedulerChange.Remove,
            PausedUntil = pauses ? call.Wall + (long)request.PauseMillis : 0,
            RangeName = request.RangeName.Length > 0 ? request.RangeName : active?.RangeName ?? "",
        };
        if (
            active is null
            || changed.Removed
            || active.PausedUntil != changed.PausedUntil
            || active.RangeName != changed.RangeName
        )
            call.Events.Add(changed);
    }

    /// <returns>Null if the request names no range, or may use the name.</returns>
    private string? ValidateRangeName(ChangeSchedulerRequest request, ActiveScheduler? active)
    {
        if (request.RangeName.Length == 0)
            return null;
        if (request.Scheduler.Name != ScatterRange.Name)
            return $"{request.Scheduler.Name} has no key range to name";
        if (schedulers.All.Any(s => s != active && s.RangeName == request.RangeName))
            return $"another range has the name {request.RangeName}";
        return null;
    }
}
