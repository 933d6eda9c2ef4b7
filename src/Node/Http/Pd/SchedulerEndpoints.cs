using TiKvActors.Protocol;
using static TiKvActors.Node.Http.Pd.EndpointErrors;

namespace TiKvActors.Node.Http.Pd;

internal static class SchedulerEndpoints
{
    /// <summary>The end of a scheduler's name in PD's tools; PD itself names it without.</summary>
    private const string Suffix = "-scheduler";

    public static void Map(PdEndpoints endpoints)
    {
        endpoints.Get("v1/schedulers", NamesAsync);
        endpoints.Get("v1/schedulers/diagnostic/{name}", DiagnoseAsync);
        endpoints.Post("v1/schedulers", call => AddAsync(call, call.Body["name"].Text()));
        endpoints.Post("v1/schedulers/{name}", call =>
        {
            var seconds = Math.Min(call.Body["delay"].Number(), uint.MaxValue);
            return ChangeAsync(
                call,
                call.Route("name"),
                seconds == 0 ? SchedulerChange.Resume : SchedulerChange.Pause,
                seconds * 1000
            );
        });
        endpoints.Delete("v1/schedulers/{name}", call => ChangeAsync(call, call.Route("name"), SchedulerChange.Remove));

        // pd-ctl treats evict-leader and grant-leader as one scheduler each, with a list of stores that these paths
        // show and change.
        endpoints.Get("v1/scheduler-config/{name}/list", SettingsAsync);
        endpoints.Post("v1/scheduler-config/{name}/config", AddStoreAsync);
        endpoints.Delete("v1/scheduler-config/{name}/delete/{id}", call =>
            ChangeAsync(call, $"{call.Route("name")}-{call.Id}", SchedulerChange.Remove)
        );
    }

    private static async Task<object?> NamesAsync(EndpointCall call)
    {
        var status = call.Query("status");
        return status is null or "paused"
            ? (await ListAsync(call)).Where(s => status is null || s.PausedMillis > 0).Select(FullName)
            : throw Invalid("the only status of a scheduler is paused");
    }

    private static async Task<object?> DiagnoseAsync(EndpointCall call)
    {
        var scheduler = (await FindAsync(call, call.Route("name")))[0];
        return new
        {
            Name = FullName(scheduler),
            Status = scheduler switch
            {
                { PausedMillis: > 0 } => "paused",
                { RunningOperators: > 0 } => "scheduling",
                _ => "normal",
            },
            Summary = scheduler.Finding,
            Timestamp = TimeProvider.System.GetUtcNow().ToUnixTimeSeconds(),
        };
    }

    private static async Task<object?> SettingsAsync(EndpointCall call)
    {
        var stores = (await FindAsync(call, call.Route("name")))
            .Select(s => s.Scheduler.StoreId)
            .Where(id => id != 0)
            .ToList();
        var allKeys = new[]
        {
            new Dictionary<string, string> { ["start-key"] = "", ["end-key"] = "" },
        };
        var settings = new Dictionary<string, object>();
        if (stores.Count > 0)
            settings["store-id-ranges"] = stores.ToDictionary(id => id, _ => allKeys);
        return settings;
    }

    private static Task<object?> AddStoreAsync(EndpointCall call)
    {
        if (call.Body["store_id"].IsMissing)
            throw Invalid("the only setting of a scheduler is store_id");
        if (call.Body["name"].Text() is { Length: > 0 } name && name != call.Route("name"))
            throw Invalid("the path and the body name different schedulers");
        return AddAsync(call, call.Route("name"));
    }

    private static async Task<object?> AddAsync(EndpointCall call, string name)
    {
        var body = call.Body;
        var scheduler = new Scheduler
        {
            Name = ShortName(name),
            StoreId = body["store_id"].IsMissing ? 0 : body["store_id"].Number(),
            StartKey = KeyParameters.Unescape(body["start_key"].Text()),
            EndKey = KeyParameters.Unescape(body["end_key"].Text()),
        };
        await KeyParameters.CheckEncodingAsync(call, [scheduler.StartKey, scheduler.EndKey]);
        return await call.ConfirmAsync<ChangeSchedulerResponse>(
            new ChangeSchedulerRequest
            {
                Scheduler = scheduler,
                Change = SchedulerChange.Add,
                RangeName = body["range_name"].Text(),
            }
        );
    }

    /// <param name="name">A name for <see cref="FindAsync"/>, or "all" to pause or resume every scheduler.</param>
    private static async Task<object?> ChangeAsync(
        EndpointCall call,
        string name,
        SchedulerChange change,
        ulong pauseMillis = 0
    )
    {
        foreach (
            var status in name == "all" && change != SchedulerChange.Remove
                ? await ListAsync(call)
                : await FindAsync(call, name)
        )
        {
            await call.ChangeAsync<ChangeSchedulerResponse>(
                new ChangeSchedulerRequest
                {
                    Scheduler = status.Scheduler,
                    Change = change,
                    PauseMillis = pauseMillis,
                }
            );
        }

        return PdEndpoints.Done;
    }

    private static async Task<List<SchedulerStatus>> ListAsync(EndpointCall call) =>
        [.. (await call.AskAsync<ListSchedulersResponse>(new ListSchedulersRequest())).Schedulers];

    /// <param name="name">The full name of one scheduler, or the name of all of one kind.</param>
    /// <returns>At least one scheduler.</returns>
    private static async Task<List<SchedulerStatus>> FindAsync(EndpointCall call, string name) =>
        (await ListAsync(call)).FindAll(s => FullName(s) == name || s.Scheduler.Name == ShortName(name))
            is { Count: > 0 } found
            ? found
            : throw NotFound($"scheduler {name} not found");

    /// <summary>
    /// Returns a scheduler's name in PD's form, followed by its store or key range: for example
    /// evict-leader-scheduler-1.
    /// </summary>
    private static string FullName(SchedulerStatus status) =>
        status.Scheduler.Name
        + Suffix
        + status.Scheduler switch
        {
            _ when status.RangeName.Length > 0 => $"-{status.RangeName}",
            { StoreId: not 0 and var id } => $"-{id}",
            { StartKey.IsEmpty: true, EndKey.IsEmpty: true } => "",
            var range => $"-{Convert.ToHexString(range.StartKey.Span)}-{Convert.ToHexString(range.EndKey.Span)}",
        };

    private static string ShortName(string name) =>
        name.EndsWith(Suffix, StringComparison.Ordinal) ? name[..^Suffix.Length] : name;
}
