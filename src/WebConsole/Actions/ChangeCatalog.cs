using Microsoft.AspNetCore.Http;
using TiKvActors.WebConsole.Cluster;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Actions;

/// <summary>
/// The console's actions by name. <c>GET /actions/NAME</c> describes a change, and <c>POST</c> to the same URL makes
/// it. Both check it in the same way.
/// </summary>
internal static class ChangeCatalog
{
    public const string Prefix = "actions/";

    private static readonly Dictionary<string, Func<Visit, Task<Change>>> _ofCluster = new()
    {
        ["transfer-leader"] = RegionChanges.TransferLeaderAsync,
        ["split"] = RegionChanges.SplitAsync,
        ["pause-scheduler"] = RegionChanges.PauseSchedulerAsync,
        ["resume-scheduler"] = RegionChanges.ResumeSchedulerAsync,
        ["drain-store"] = StoreChanges.DrainAsync,
        ["undrain-store"] = StoreChanges.UndrainAsync,
        ["remove-store"] = StoreChanges.RemoveAsync,
        ["cancel-removal"] = StoreChanges.CancelRemovalAsync,
        ["leave"] = MemberChanges.LeaveAsync,
        ["down"] = MemberChanges.DownAsync,
        ["grant"] = AccessChanges.GrantAsync,
        ["revoke"] = AccessChanges.RevokeAsync,
        ["enable-access"] = AccessChanges.EnableAsync,
        ["disable-access"] = AccessChanges.DisableAsync,
        ["limit"] = AccessChanges.LimitAsync,
    };

    private static readonly Dictionary<string, Func<Visit, Task<Change>>> _ofData = new()
    {
        ["put-key"] = KeyChanges.PutAsync,
        ["delete-key"] = KeyChanges.DeleteAsync,
    };

    public static string Url(string name, params (string Name, object? Value)[] parameters) =>
        Query.Url(Prefix + name, parameters);

    /// <exception cref="RefusalException">
    /// The action is unknown, not allowed, or not possible with these parameters.
    /// </exception>
    public static async Task<Change> PrepareAsync(string name, Visit visit)
    {
        if (_ofCluster.TryGetValue(name, out var prepare))
            Require(
                visit.Options.AllowsChanges,
                visit.Options.WhyNot($"Actions are off. To allow them, set {visit.Options.ChangesOption}.")
            );
        else if (_ofData.TryGetValue(name, out prepare))
            Require(
                visit.Options.WritesData,
                visit.Options.WhyNot($"Data is read-only. To allow writes, set {visit.Options.DataOption} = write.")
            );
        else
            throw RefusalException.NotFound($"There is no action {name}.");
        await visit.ReadReportAsync();
        var change = await prepare(visit);
        visit.Query.RefuseUnknown();
        return change;
    }

    private static void Require(bool isAllowed, string otherwise)
    {
        if (!isAllowed)
            throw new RefusalException(otherwise, StatusCodes.Status403Forbidden);
    }
}
