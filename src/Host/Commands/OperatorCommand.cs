using System.CommandLine;
using System.Globalization;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Host.Commands;

/// <summary>The commands <c>tkv ctl operator …</c>, which show, begin and cancel PD's changes of regions.</summary>
internal static class OperatorCommand
{
    public static Command Create(CommonOptions common)
    {
        var add = new Command(
            "add",
            "Begin a change of a region, in place of the one that PD may have begun\n\n"
                + "Example: tkv ctl operator add transfer-leader 4 2"
        )
        {
            Add(common, "transfer-leader", "Let another store lead a region", ["REGION", "STORE"], (admin, ids, c) =>
                admin.Scheduling.TransferLeaderAsync(ids[0], ids[1], c)
            ),
            Add(
                common,
                "transfer-peer",
                "Move a replica of a region from one store to another",
                ["REGION", "FROM", "TO"],
                (admin, ids, c) => admin.Scheduling.MovePeerAsync(ids[0], ids[1], ids[2], c)
            ),
            Add(common, "merge-region", "Merge a region into an adjacent one", ["REGION", "INTO"], (admin, ids, c) =>
                admin.Scheduling.MergeRegionAsync(ids[0], ids[1], c)
            ),
            Add(common, "scatter-region", "Move a region to stores that have few", ["REGION"], (admin, ids, c) =>
                admin.Scheduling.ScatterRegionAsync(ids[0], c)
            ),
        };
        return new("operator", "Manage operators, which are PD's changes of regions\n\nExample: tkv ctl operator list")
        {
            List(common),
            add,
            Cancel(common),
        };
    }

    /// <summary>Reports an operator that has just begun.</summary>
    public static void PrintStarted(Output output, Operator begun)
    {
        if (output.Json)
            Json(output, begun);
        else
            output.Message(
                $"begun: {Goal(begun)}; 'tkv ctl operator list --region {Text(begun.RegionId)}' shows the progress"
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
        command.SetAction((parsed, cancellation) => common.WithAdmin(parsed, cancellation, async (admin, output) =>
                {
                    var id = parsed.GetValue(region);
                    var found = await admin.Scheduling.ListOperatorsAsync(
                        id,
                        parsed.GetValue(ended) || id != 0,
                        cancellation
                    );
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
                                Text(o.RegionId),
                                o.Kind,
                                Goal(o),
                                Names.Of(o.Status),
                                Seconds(o.RunningMillis),
                                o.Detail.Length > 0 ? o.Detail : o.Reason,
                            }
                        )
                    );
                }));
        return command;
    }

    private static Command Cancel(CommonOptions common)
    {
        var id = new Argument<ulong>("REGION") { Description = "Id of the region" };
        var command = new Command("cancel", "Cancel the operator of a region\n\nExample: tkv ctl operator cancel 4")
        {
            id,
        };
        command.SetAction((parsed, cancellation) => common.WithAdmin(parsed, cancellation, async (admin, output) =>
                {
                    var cancelled = await admin.Scheduling.CancelOperatorAsync(
                        parsed.GetRequiredValue(id),
                        cancellation
                    );
                    if (output.Json)
                        Json(output, cancelled);
                }));
        return command;
    }

    private static Command Add(
        CommonOptions common,
        string name,
        string description,
        string[] arguments,
        Func<AdminApi, IReadOnlyList<ulong>, CancellationToken, Task<Operator>> run
    )
    {
        var ids = arguments
            .Select(a => new Argument<ulong>(a)
            {
                Description = a is "REGION" or "INTO" ? "Id of the region" : "Id of the store",
            })
            .ToList();
        var command = new Command(
            name,
            $"{description}\n\nExample: tkv ctl operator add {name} {string.Join(' ', Enumerable.Range(4, ids.Count))}"
        );
        ids.ForEach(command.Add);
        command.SetAction(
            (parsed, cancellation) =>
                common.WithAdmin(parsed, cancellation, async (admin, output) =>
                    PrintStarted(output, await run(admin, [.. ids.Select(parsed.GetRequiredValue)], cancellation))
                )
        );
        return command;
    }

    private static string Goal(Operator one)
    {
        var parts = new List<string>();
        if (one.StoreIds.Count > 0)
            parts.Add($"on stores {string.Join(", ", one.StoreIds)}");
        if (one.LeaderStoreId != 0)
            parts.Add($"led by store {Text(one.LeaderStoreId)}");
        if (one.MergeIntoRegionId != 0)
            parts.Add($"merged into region {Text(one.MergeIntoRegionId)}");
        return $"region {Text(one.RegionId)} {string.Join(", ", parts)}".TrimEnd();
    }

    private static void Json(Output output, Operator one) =>
        output.JsonLine(json =>
        {
            json.WriteStartObject();
            json.WriteNumber("region", one.RegionId);
            json.WriteString("kind", one.Kind);
            json.WriteString("reason", one.Reason);
            json.WriteStartArray("stores");
            foreach (var id in one.StoreIds)
                json.WriteNumberValue(id);
            json.WriteEndArray();
            if (one.LeaderStoreId != 0)
                json.WriteNumber("leaderStore", one.LeaderStoreId);
            if (one.MergeIntoRegionId != 0)
                json.WriteNumber("mergeInto", one.MergeIntoRegionId);
            json.WriteString("status", Names.Of(one.Status));
            json.WriteNumber("runningMs", one.RunningMillis);
            if (one.Status != OperatorStatus.Running)
                json.WriteNumber("endedMs", one.EndedMillis);
            if (one.Detail.Length > 0)
                json.WriteString("detail", one.Detail);
            json.WriteEndObject();
        });

    private static string Seconds(ulong millis) =>
        string.Create(CultureInfo.InvariantCulture, $"{millis / 1000.0:0.0} s");

    private static string Text(ulong number) => number.ToString(CultureInfo.InvariantCulture);
}
