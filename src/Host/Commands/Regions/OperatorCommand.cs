using System.CommandLine;
using System.Globalization;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Host.Commands.Regions;

/// <summary>The commands <c>tkv ctl operator …</c>, which show and cancel PD's changes of regions.</summary>
internal static class OperatorCommand
{
    public static Command Create(CommonOptions common) =>
        new(
            "operator",
            "List and cancel operators, which are PD's changes of regions\n\nExample: tkv ctl operator list"
        )
        {
            List(common),
            Cancel(common),
        };

    public static void PrintStarted(Output output, Operator started)
    {
        if (output.Json)
            Json(output, started);
        else
            output.Message(
                $"started an operator (target: {Goal(started)}); "
                    + $"'tkv ctl operator list --region {started.RegionId}' shows the progress"
            );
    }

    private static Command List(CommonOptions common)
    {
        var region = new Option<ulong>("--region")
        {
            Description = "Only the operators of this region, also those that have ended",
            HelpName = "ID",
        };
        var ended = new Option<bool>("--ended") { Description = "Also show the last operators that have ended" };
        var command = new Command("list", "List the operators\n\nExample: tkv ctl operator list --ended")
        {
            region,
            ended,
        };
        return common.WithAdmin(command, async (admin, parsed, output, cancellation) =>
        {
            var id = parsed.GetValue(region);
            var found = await admin.Scheduling.ListOperatorsAsync(id, parsed.GetValue(ended) || id != 0, cancellation);
            if (output.Json)
            {
                foreach (var one in found)
                    Json(output, one);
                return;
            }

            output.Table(
                ["region", "kind", "goal", "status", "running for", "detail"],
                found.Select(o =>
                    new[]
                    {
                        $"{o.RegionId}",
                        o.Kind,
                        Goal(o),
                        EnumNames.Of(o.Status),
                        Seconds(o.RunningMillis),
                        o.Detail.Length > 0 ? o.Detail : o.Reason,
                    }
                )
            );
        });
    }

    private static Command Cancel(CommonOptions common)
    {
        var id = new Argument<ulong>("REGION") { Description = "Id of the region" };
        var command = new Command("cancel", "Cancel the operator of a region\n\nExample: tkv ctl operator cancel 4")
        {
            id,
        };
        return common.WithAdmin(command, async (admin, parsed, output, cancellation) =>
        {
            var cancelled = await admin.Scheduling.CancelOperatorAsync(parsed.GetRequiredValue(id), cancellation);
            if (output.Json)
                Json(output, cancelled);
        });
    }

    private static string Goal(Operator one)
    {
        var parts = new List<string>();
        if (one.StoreIds.Count > 0)
            parts.Add($"on stores {string.Join(", ", one.StoreIds)}");
        if (one.LeaderStoreId != 0)
            parts.Add($"led by store {one.LeaderStoreId}");
        if (one.MergeIntoRegionId != 0)
            parts.Add($"merged into region {one.MergeIntoRegionId}");
        return $"region {one.RegionId} {string.Join(", ", parts)}".TrimEnd();
    }

    private static void Json(Output output, Operator one) =>
        output.JsonObject(json =>
        {
            json.WriteNumber("region", one.RegionId);
            json.WriteString("kind", one.Kind);
            json.WriteString("reason", one.Reason);
            json.WriteArray("stores", one.StoreIds, json.WriteNumberValue);
            if (one.LeaderStoreId != 0)
                json.WriteNumber("leaderStore", one.LeaderStoreId);
            if (one.MergeIntoRegionId != 0)
                json.WriteNumber("mergeInto", one.MergeIntoRegionId);
            json.WriteString("status", EnumNames.Of(one.Status));
            json.WriteNumber("runningMs", one.RunningMillis);
            if (one.Status != OperatorStatus.Running)
                json.WriteNumber("endedMs", one.EndedMillis);
            if (one.Detail.Length > 0)
                json.WriteString("detail", one.Detail);
        });

    private static string Seconds(ulong millis) =>
        string.Create(CultureInfo.InvariantCulture, $"{millis / 1000.0:0.0} s");
}
