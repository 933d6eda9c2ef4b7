using Microsoft.AspNetCore.Http;
using TiKvActors.Protocol;
using TiKvActors.WebConsole.Cluster;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Actions;

/// <summary>
/// The console's actions by name. <c>GET /actions/NAME</c> describes a change, and <c>POST</c> to the same URL makes
/// it. A change that must fail is refused by both, so no user is asked to confirm it. A <c>POST</c> makes no change
/// with a warning that its dialog has not shown.
/// </summary>
internal static class ActionCatalog
{
    public const string Prefix = "actions/";

    private static readonly Dictionary<string, Func<ConsoleRequest, Task<ConsoleAction>>> _ofCluster = new()
    {
        ["transfer-leader"] = RegionActions.TransferLeaderAsync,
        ["split"] = RegionActions.SplitAsync,
        ["pause-scheduler"] = RegionActions.PauseSchedulerAsync,
        ["resume-scheduler"] = RegionActions.ResumeSchedulerAsync,
        ["drain-store"] = StoreActions.DrainAsync,
        ["undrain-store"] = StoreActions.UndrainAsync,
        ["remove-store"] = StoreActions.RemoveAsync,
        ["cancel-removal"] = StoreActions.CancelRemovalAsync,
        ["leave"] = MemberActions.LeaveAsync,
        ["down"] = MemberActions.DownAsync,
        ["grant"] = AccessActions.GrantAsync,
        ["revoke"] = AccessActions.RevokeAsync,
        ["enable-access"] = AccessActions.EnableAsync,
        ["disable-access"] = AccessActions.DisableAsync,
        ["limit"] = AccessActions.LimitAsync,
    };

    private static readonly Dictionary<string, Func<ConsoleRequest, Task<ConsoleAction>>> _ofData = new()
    {
        ["put-key"] = KeyActions.PutAsync,
        ["delete-key"] = KeyActions.DeleteAsync,
        ["pause-queue"] = QueueActions.PauseAsync,
        ["resume-queue"] = QueueActions.ResumeAsync,
        ["retry-jobs"] = QueueActions.RetryAsync,
        ["discard-jobs"] = QueueActions.DiscardAsync,
    };

    public static string Url(string name, params (string Name, object? Value)[] parameters) =>
        Query.Url(Prefix + name, parameters);

    /// <exception cref="HttpErrorException">
    /// The action is unknown, not allowed, or not possible with these parameters.
    /// </exception>
    public static async Task<ConsoleAction> PrepareAsync(string name, ConsoleRequest consoleRequest)
    {
        if (_ofCluster.TryGetValue(name, out var prepare))
            Require(
                consoleRequest.Options.AllowsChanges,
                consoleRequest.Options.DeniedMessage(
                    $"Actions are off. To allow them, set {consoleRequest.Options.ChangesOption}."
                )
            );
        else if (_ofData.TryGetValue(name, out prepare))
            Require(
                consoleRequest.Options.WritesData,
                consoleRequest.Options.DeniedMessage(
                    $"Data is read-only. To allow writes, set {consoleRequest.Options.DataOption} = write."
                )
            );
        else
            throw HttpErrorException.NotFound($"There is no action {name}.");
        // These two read the report only if the member is the database's.
        if (name is not ("leave" or "down"))
            await consoleRequest.ReadReportAsync();
        var change = await prepare(consoleRequest);
        consoleRequest.Query.Text(ShownWarnings.Parameter);
        consoleRequest.Query.RefuseUnknown();
        // An older PD would make the change instead of checking it.
        var canCheck = consoleRequest.Report.Cluster?.Versions?.Version >= ClusterVersions.Third;
        if (change.CheckAsync is null || !canCheck)
            return change;
        return change with { Warnings = [.. await change.CheckAsync(), .. change.Warnings] };
    }

    private static void Require(bool isAllowed, string otherwise)
    {
        if (!isAllowed)
            throw new HttpErrorException(otherwise, StatusCodes.Status403Forbidden);
    }
}
