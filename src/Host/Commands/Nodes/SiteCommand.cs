using System.CommandLine;
using System.Text.Json;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Commands.Monitoring;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands.Nodes;

/// <summary>The commands <c>tkv ctl site …</c>, which spread a cluster or a keyspace over sites.</summary>
internal sealed class SiteCommand(CommonOptions common)
{
    private readonly Option<string?> _keyspace = new("--keyspace")
    {
        Description = "Change the plan of this keyspace (default: that of the cluster, for PD and all other keys)",
        HelpName = "NAME",
    };

    private readonly Option<bool> _noWait = new("--no-wait")
    {
        Description = "Return immediately; PD moves everything in the background",
    };

    public Command Create() =>
        new("site", "Spread the cluster over sites, and choose the primary one\n\nExample: tkv ctl site set a b c")
        {
            Show(),
            Set(),
            Move(),
            Remove(),
        };

    private Command Show()
    {
        var command = new Command(
            "show",
            "Show the sites, the plans, and which failures the cluster survives\n\nExample: tkv ctl site show"
        );
        return common.WithExitCode(command, (tikv, _, output, cancellation) =>
            ShowAsync(tikv, output, requiresGoal: false, cancellation)
        );
    }

    private Command Set()
    {
        var sites = new Argument<string[]>("SITE")
        {
            Description = "Sites, the preferred one first",
            Arity = ArgumentArity.OneOrMore,
        };
        var primary = new Option<string?>("--primary")
        {
            Description = "Site of the leaders (default: the first one)",
            HelpName = "SITE",
        };
        var survive = new Option<string>("--survive")
        {
            Description =
                "Loss to survive. site: the first three sites share the voters. node: the primary site has them all",
            DefaultValueFactory = _ => "site",
        };
        survive.AcceptOnlyFromAmong("site", "node");
        var voters = new Option<int?>("--voters")
        {
            Description = "Number of voters of each region (default: 5, with --survive node 3)",
            HelpName = "N",
        };
        var command = new Command(
            "set",
            """
            Write the placement rules that spread the cluster or a keyspace over sites

            A site without voters gets a learner of each region, which serves reads nearby.
            The exit status is 1 if the cluster should survive the loss of a site, but would not.

            Example: tkv ctl site set a b c
            Example: tkv ctl site set b a --survive node --keyspace orders
            """
        )
        {
            sites,
            primary,
            survive,
            voters,
            _keyspace,
            _noWait,
        };
        return common.WithExitCode(command, (tikv, parsed, output, cancellation) =>
        {
            string[] names = [.. parsed.GetRequiredValue(sites).SelectMany(list => list.Split(','))];
            var (goal, count) = parsed.GetValue(survive) == "site" ? (SurvivalGoal.Site, 5) : (SurvivalGoal.Node, 3);
            var plan = new SitePlan(
                names,
                parsed.GetValue(primary) ?? names[0],
                goal,
                parsed.GetValue(voters) ?? count
            );
            return ApplyAsync(
                plan with
                {
                    Keyspace = parsed.GetValue(_keyspace),
                },
                tikv,
                parsed,
                output,
                requiresGoal: true,
                cancellation
            );
        });
    }

    private Command Move()
    {
        var site = new Argument<string>("SITE") { Description = "New primary site" };
        var command = new Command(
            "move",
            "Move the leaders and PD to another site while they serve\n\nExample: tkv ctl site move b"
        )
        {
            site,
            _keyspace,
            _noWait,
        };
        return common.WithExitCode(command, async (tikv, parsed, output, cancellation) =>
        {
            var keyspace = parsed.GetValue(_keyspace);
            var plan = (await tikv.Admin.Sites.ListAsync(cancellation)).FirstOrDefault(p => p.Keyspace == keyspace)
                ?? throw new CommandException(
                    ExitCode.Failed,
                    $"{Owner(keyspace)} has no plan for sites: make one with tkv ctl site set"
                );
            return await ApplyAsync(
                plan with
                {
                    Primary = parsed.GetRequiredValue(site),
                },
                tikv,
                parsed,
                output,
                requiresGoal: false,
                cancellation
            );
        });
    }

    private Command Remove()
    {
        var command = new Command(
            "remove",
            """
            Remove a plan

            A keyspace then follows the plan of the cluster. Without that, regions have max-replicas voters in any sites.

            Example: tkv ctl site remove --keyspace orders
            """
        )
        {
            _keyspace,
        };
        return common.WithAdmin(command, async (admin, parsed, output, cancellation) =>
        {
            await admin.Sites.RemoveAsync(parsed.GetValue(_keyspace), cancellation);
            output.Message($"removed the plan of {Owner(parsed.GetValue(_keyspace))}");
            if (parsed.GetValue(_keyspace) is null)
                output.Message(
                    "replicas, leaders and PD may now move to any site, " + "so the loss of one could stop the cluster"
                );
        });
    }

    private async Task<int> ApplyAsync(
        SitePlan plan,
        TikvClient tikv,
        ParseResult parsed,
        Output output,
        bool requiresGoal,
        CancellationToken cancellation
    )
    {
        var report = await tikv.Admin.Monitoring.GetReportAsync(new NodeReportRequest(), cancellation);
        if (report.Nodes.Any(node => node.Site == plan.Primary) && CountResponding(report, plan.Primary) == 0)
            throw new CommandException(
                ExitCode.Failed,
                $"site {plan.Primary} can't be the primary one: none of its stores responds"
            );
        await tikv.Admin.Sites.SetAsync(plan, cancellation);
        output.Message($"stored the plan of {Owner(plan.Keyspace)}");
        if (parsed.GetValue(_noWait))
            return ExitCode.Done;
        await SitePlanProgress.WaitAsync(
            tikv.Admin,
            plan,
            common.Timeout(parsed),
            text =>
            {
                output.Message(text);
                output.Flush();
            },
            cancellation
        );
        return await ShowAsync(tikv, output, requiresGoal, cancellation);
    }

    /// <summary>Counts by the nodes' responses, because PD takes longer to notice a failure.</summary>
    private static int CountResponding(ClusterReport report, string site) =>
        report.Nodes.Count(node => node is { StoreId: not 0, Error: "" } && node.Site == site);

    private static string Owner(string? keyspace) => keyspace is null ? "the cluster" : $"keyspace {keyspace}";

    /// <param name="requiresGoal">Fail if the cluster would not survive what its plans promise.</param>
    private static async Task<int> ShowAsync(
        TikvClient tikv,
        Output output,
        bool requiresGoal,
        CancellationToken cancellation
    )
    {
        var plans = await tikv.Admin.Sites.ListAsync(cancellation);
        var progress = await SitePlanProgress.ReadAsync(
            tikv.Admin,
            plans.FirstOrDefault(p => p.Keyspace is null)?.Primary,
            cancellation
        );
        var report = await tikv.Admin.Monitoring.GetReportAsync(new NodeReportRequest(), cancellation);
        var sites = (await tikv.Admin.Stores.ListStatusAsync(cancellation))
            .Where(s => s.Store.State != Protocol.Metapb.StoreState.Tombstone)
            .GroupBy(
                s => Sites.Of(s.Store.Labels),
                (name, stores) => new Site(name, [.. stores], CountResponding(report, name))
            )
            .OrderBy(site => site.Name, StringComparer.Ordinal)
            .ToList();
        if (output.Json)
            output.JsonLine(json => WriteJson(json, sites, plans, progress, report));
        else
            Print(output, sites, plans, progress, report);
        // Followers always lag for a moment after their leader has moved.
        var fatal = report.Survival.Where(loss => loss is { Stops.Length: > 0, IsDueToLag: false }).ToList();
        var isGoalMissed =
            plans.Any(plan => plan.Keyspace is null)
            && plans.All(plan => plan.Survives == SurvivalGoal.Site)
            && progress.IsDone
            && sites.Exists(site => fatal.Exists(loss => loss.Failure == $"site {site.Name}"));
        if (!isGoalMissed)
            return ExitCode.Done;
        output.Message(
            "\nThe goal is not met. Check the PD nodes, and other rules that replace the plan: tkv ctl placement show"
        );
        return requiresGoal ? ExitCode.Failed : ExitCode.Done;
    }

    private static void Print(
        Output output,
        List<Site> sites,
        IReadOnlyList<SitePlan> plans,
        SitePlanProgress progress,
        ClusterReport report
    )
    {
        output.Table(
            ["site", "stores up", "replicas", "leaders", "PD"],
            sites.Select(site =>
                new[]
                {
                    site.Name.Length == 0 ? "(none)" : site.Name,
                    $"{site.Up} of {site.Stores.Count}",
                    $"{site.Replicas}",
                    $"{site.Leaders}",
                    site.Name == progress.PdSite ? "here" : "-",
                }
            )
        );
        output.Line(plans.Count == 0 ? "\nThere is no plan for sites." : "");
        if (plans.Count > 0)
        {
            output.Table(
                ["plan of", "primary", "goal", "voters", "learners"],
                plans.Select(plan =>
                    new[]
                    {
                        Owner(plan.Keyspace),
                        plan.Primary,
                        $"survive {EnumNames.Of(plan.Survives)} loss",
                        string.Join(
                            ',',
                            plan.Sites.Where(site => plan.VotersIn(site) > 0)
                                .Select(site => $"{site}={plan.VotersIn(site)}")
                        ),
                        string.Join(',', plan.Sites.Where(site => plan.VotersIn(site) == 0).DefaultIfEmpty("-")),
                    }
                )
            );
        }

        if (!progress.IsDone)
            output.Line($"({progress})");
        FindingPrinter.PrintSurvival(report, output);
        if (FindingPrinter.Worst(report) > Finding.Types.Severity.Note)
            output.Message($"\n{report.Findings[0].Problem} See tkv ctl diagnose");
    }

    private static void WriteJson(
        Utf8JsonWriter json,
        List<Site> sites,
        IReadOnlyList<SitePlan> plans,
        SitePlanProgress progress,
        ClusterReport report
    )
    {
        json.WriteStartObject();
        json.WriteStartObject("sites");
        foreach (var site in sites)
        {
            json.WriteStartObject(site.Name);
            json.WriteNumber("stores", site.Stores.Count);
            json.WriteNumber("up", site.Up);
            json.WriteNumber("replicas", site.Replicas);
            json.WriteNumber("leaders", site.Leaders);
            json.WriteEndObject();
        }

        json.WriteEndObject();
        json.WriteString("pd", progress.PdSite);
        json.WriteObjects("plans", plans, plan =>
        {
            json.WriteString("keyspace", plan.Keyspace);
            json.WriteString("primary", plan.Primary);
            json.WriteString("survive", EnumNames.Of(plan.Survives));
            json.WriteStartObject("voters");
            foreach (var site in plan.Sites)
                json.WriteNumber(site, plan.VotersIn(site));
            json.WriteEndObject();
        });
        json.WriteBoolean("inPlace", progress.IsDone);
        FindingPrinter.WriteSurvival(json, report);
        json.WriteEndObject();
    }

    private sealed record Site(string Name, List<StoreStatus> Stores, int Up)
    {
        public long Replicas => Stores.Sum(s => (long)s.Regions);

        public long Leaders => Stores.Sum(s => (long)s.Leaders);
    }
}
