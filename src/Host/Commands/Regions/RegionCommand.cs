using System.CommandLine;
using System.Globalization;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands.Regions;

/// <summary>
/// The commands <c>tkv ctl region …</c>, which show regions, split and move them, and explain what PD does with them.
/// </summary>
internal sealed class RegionCommand(CommonOptions common, KeyNotation keys)
{
    public Command Create() =>
        new("region", "Inspect, split, merge, move and verify regions\n\nExample: tkv ctl region list")
        {
            List(),
            Show(),
            Check(),
            Explain(),
            Split(),
            Merge(),
            TransferLeader(),
            TransferPeer(),
            Scatter(),
            VerifyCommands.Verify(common),
            VerifyCommands.ReplaceReplica(common),
        };

    private Command List()
    {
        var store = NodeReference.StoreOption("Only regions with a peer on this store");
        var problem = new Option<string>("--problem")
        {
            Description = "Only regions with this problem, as 'check' shows it, for example missing-peer",
            HelpName = "NAME",
        };
        problem.AcceptOnlyFromAmong([
            .. Enum.GetValues<RegionProblem>().Where(p => p != RegionProblem.NoProblem).Select(EnumNames.Of),
        ]);
        var sort = new Option<string>("--sort")
        {
            Description = "Order of the regions; those with the highest values come first",
            DefaultValueFactory = _ => "key",
        };
        sort.AcceptOnlyFromAmong("key", "size", "keys", "writes", "reads");
        var limit = NumberOptions.Option("--limit", "Maximum number of regions", 1000, 1, 10_000);
        var command = new Command(
            "list",
            "List the regions with their sizes and loads\n\nExample: tkv ctl region list --sort writes --limit 10"
        )
        {
            store,
            problem,
            sort,
            limit,
        };
        return common.WithAdmin(command, async (admin, parsed, output, cancellation) =>
        {
            var (regions, hasMore) = await admin.Regions.ListAsync(
                new RegionFilter
                {
                    StoreId = parsed.GetValue(store) is { } given
                        ? await given.FindStoreIdAsync(admin, cancellation)
                        : 0,
                    Problem = EnumNames.Parse<RegionProblem>(parsed.GetValue(problem)),
                    Order = EnumNames.Parse<RegionOrder>($"by-{parsed.GetValue(sort)}"),
                    Limit = parsed.GetValue(limit),
                },
                cancellation
            );
            Print(regions, parsed, output);
            if (hasMore)
                output.Message($"more regions match: --limit shows up to 10000 of them");
        });
    }

    private Command Show()
    {
        var id = Id();
        var command = new Command(
            "show",
            "Show one region\n\n" + "The exit status is 3 if it does not exist.\n\n" + "Example: tkv ctl region show 4"
        )
        {
            id,
        };
        return common.WithAdmin(command, async (admin, parsed, output, cancellation) =>
        {
            var region = await FindAsync(admin, parsed.GetRequiredValue(id), cancellation);
            if (output.Json)
                RegionPrinter.Json(output, region, bytes => keys.Format(parsed, bytes));
            else
                RegionPrinter.Details(output, region, bytes => keys.Format(parsed, bytes));
        });
    }

    private Command Check()
    {
        var command = new Command(
            "check",
            "Count the regions that have a problem\n\n"
                + "The exit status is 1 if there are any.\n\n"
                + "PD repairs most problems automatically. 'tkv ctl region why ID' says what it waits for.\n"
                + "Replicas that differ (inconsistent-peer) wait for your choice: see 'tkv ctl region verify'.\n\n"
                + "Example: tkv ctl region check"
        );
        return common.WithExitCode(command, async (tikv, _, output, cancellation) =>
        {
            var checkedRegions = await tikv.Admin.Regions.CheckAsync(cancellation);
            // An empty region is not a fault: it costs a little, and a merge removes it.
            var faults = checkedRegions
                .Problems.Where(p => p.Problem != RegionProblem.EmptyRegion)
                .Sum(p => (long)p.Regions);
            if (output.Json)
                Json(output, checkedRegions);
            else
                Print(output, checkedRegions);
            return faults == 0 && checkedRegions.CoversAllKeys ? ExitCode.Done : ExitCode.Failed;
        });
    }

    private static void Print(Output output, CheckRegionsResponse found)
    {
        if (found.Problems.Count > 0)
        {
            output.Table(
                ["problem", "regions", "examples"],
                found.Problems.Select(p =>
                    new[] { EnumNames.Of(p.Problem), $"{p.Regions}", string.Join(", ", p.SampleRegionIds) }
                )
            );
        }

        if (!found.CoversAllKeys)
            output.Line("some keys belong to no region that PD knows: it may have started a moment ago");
        output.Line(
            found.Problems.Count == 0 ? $"{found.Regions} regions, no problems" : $"{found.Regions} regions in total"
        );
    }

    private static void Json(Output output, CheckRegionsResponse found) =>
        output.JsonObject(json =>
        {
            json.WriteNumber("regions", found.Regions);
            json.WriteBoolean("coversAllKeys", found.CoversAllKeys);
            json.WriteObjects("problems", found.Problems, problem =>
            {
                json.WriteString("problem", EnumNames.Of(problem.Problem));
                json.WriteNumber("regions", problem.Regions);
                json.WriteArray("examples", problem.SampleRegionIds, json.WriteNumberValue);
            });
        });

    private Command Explain()
    {
        var id = Id();
        var command = new Command(
            "why",
            "Explain a region's placement, and what prevents a move or a merge\n\n"
                + "The exit status is 3 if it does not exist.\n\n"
                + "Example: tkv ctl region why 4"
        )
        {
            id,
        };
        return common.WithAdmin(command, async (admin, parsed, output, cancellation) =>
        {
            await FindAsync(admin, parsed.GetRequiredValue(id), cancellation);
            var (region, findings) = await admin.Regions.ExplainAsync(parsed.GetRequiredValue(id), cancellation);
            if (output.Json)
            {
                Json(output, region, findings);
                return;
            }

            RegionPrinter.Details(output, region, bytes => keys.Format(parsed, bytes));
            foreach (var finding in findings)
            {
                output.Line("");
                output.Line($"{finding.Kind}: {finding.Conclusion}");
                if (finding.Candidates.Count == 0)
                    continue;
                output.Table(
                    ["  store", "score", "blocker"],
                    finding.Candidates.Select(c =>
                        new[]
                        {
                            $"  {c.StoreId}",
                            c.Score.ToString("0.##", CultureInfo.InvariantCulture),
                            c.Blocker.Length == 0 ? "-" : c.Blocker,
                        }
                    )
                );
            }
        });
    }

    private static void Json(Output output, Client.Admin.RegionInfo region, IEnumerable<RegionFinding> findings) =>
        output.JsonObject(json =>
        {
            json.WriteNumber("id", region.Region.Id);
            json.WriteObjects("findings", findings, finding =>
            {
                json.WriteString("kind", finding.Kind);
                json.WriteString("conclusion", finding.Conclusion);
                json.WriteObjects("candidates", finding.Candidates, candidate =>
                {
                    json.WriteNumber("store", candidate.StoreId);
                    json.WriteNumber("score", candidate.Score);
                    if (candidate.Blocker.Length > 0)
                        json.WriteString("blocker", candidate.Blocker);
                });
            });
        });

    private Command Split()
    {
        var starts = new Argument<string[]>("KEY")
        {
            Arity = ArgumentArity.OneOrMore,
            Description = "First keys of the new regions",
        };
        var txn = new Option<bool>("--txn") { Description = "Split at transactional keys instead of raw keys" };
        var command = new Command(
            "split",
            "Split regions so that each given key is the first key of a region\n\n"
                + "PD merges regions that stay small, after split-merge-interval ('tkv ctl config show').\n\n"
                + "Example: tkv ctl region split user:5000 user:7000"
        )
        {
            starts,
            txn,
        };
        return common.WithAdmin(command, async (admin, parsed, output, cancellation) =>
        {
            var wanted = parsed
                .GetRequiredValue(starts)
                .Select(text => (TikvBytes)keys.Parse(parsed, "KEY", text))
                .ToList();
            Print(
                await admin.Regions.SplitAsync(
                    wanted,
                    parsed.GetValue(txn) ? KeyKind.Transactional : KeyKind.Raw,
                    cancellation
                ),
                parsed,
                output
            );
        });
    }

    private Command Merge() =>
        StartOperator(
            "merge",
            "Start to merge a region into an adjacent one\n\nPD merges small regions automatically.\n\n"
                + "Example: tkv ctl region merge 4 8",
            [Id(), new("INTO") { Description = "Id of the adjacent region that takes over the keys" }],
            stores: [],
            (scheduling, ids, cancellation) => scheduling.MergeRegionAsync(ids[0], ids[1], cancellation)
        );

    private Command TransferLeader() =>
        StartOperator(
            "transfer-leader",
            "Start to transfer a region's leadership to another store\n\nExample: tkv ctl region transfer-leader 4 2",
            [Id()],
            [NodeReference.Argument("STORE", "The new leader's store, which must have a replica")],
            (scheduling, ids, cancellation) => scheduling.TransferLeaderAsync(ids[0], ids[1], cancellation)
        );

    private Command TransferPeer() =>
        StartOperator(
            "transfer-peer",
            "Start to move a replica of a region from one store to another\n\nExample: tkv ctl region transfer-peer 4 5 6",
            [Id()],
            [
                NodeReference.Argument("FROM", "The store that has the replica"),
                NodeReference.Argument("TO", "The store that gets it"),
            ],
            (scheduling, ids, cancellation) => scheduling.MovePeerAsync(ids[0], ids[1], ids[2], cancellation)
        );

    private Command Scatter() =>
        StartOperator(
            "scatter",
            "Start to move the replicas and the leader of a region to stores with few regions\n\n"
                + "Example: tkv ctl region scatter 4",
            [Id()],
            stores: [],
            (scheduling, ids, cancellation) => scheduling.ScatterRegionAsync(ids[0], cancellation)
        );

    /// <summary>Creates a command that starts an operator, and doesn't wait for it.</summary>
    /// <param name="start">Gets the ids of the regions, and then those of the stores.</param>
    private Command StartOperator(
        string name,
        string description,
        List<Argument<ulong>> regions,
        List<Argument<NodeReference>> stores,
        Func<SchedulingApi, ulong[], CancellationToken, Task<Operator>> start
    )
    {
        var command = new Command(name, description);
        regions.ForEach(command.Add);
        stores.ForEach(command.Add);
        return common.WithAdmin(command, async (admin, parsed, output, cancellation) =>
        {
            var ids = regions.ConvertAll(parsed.GetRequiredValue);
            foreach (var store in stores)
                ids.Add(await parsed.GetRequiredValue(store).FindStoreIdAsync(admin, cancellation));
            var started = await start(admin.Scheduling, [.. ids], cancellation);
            OperatorCommand.PrintStarted(output, started);
        });
    }

    public static Argument<ulong> Id() => new("ID") { Description = "Id of the region, as 'list' shows it" };

    public static async Task<Client.Admin.RegionInfo> FindAsync(
        AdminApi admin,
        ulong id,
        CancellationToken cancellation
    ) =>
        await admin.Regions.GetAsync(id, cancellation)
        ?? throw new CommandException(ExitCode.NotFound, $"no such region: {id}");

    private void Print(IEnumerable<Client.Admin.RegionInfo> regions, ParseResult parsed, Output output)
    {
        if (output.Json)
            foreach (var region in regions)
                RegionPrinter.Json(output, region, bytes => keys.Format(parsed, bytes));
        else
            RegionPrinter.Table(output, regions, bytes => keys.Format(parsed, bytes));
    }
}
