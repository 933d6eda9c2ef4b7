using System.CommandLine;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands.Regions;

/// <summary>The commands <c>tkv ctl config …</c>, which show and change PD's settings while the cluster runs.</summary>
internal static class ConfigCommand
{
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(500);

    public static Command Create(CommonOptions common)
    {
        var name = new Argument<string>("NAME")
        {
            Description = "Name of the setting, as 'show' or the console prints it",
        };
        var value = new Argument<string>("VALUE")
        {
            Description =
                "New value, for example 8, 30m, on, or zone,host for a list; "
                + "without it, the value of the configuration file applies again",
            Arity = ArgumentArity.ZeroOrOne,
        };
        var wait = new Option<bool>("--wait")
        {
            Description = "Then wait until every region has its number of replicas, and PD its members",
        };
        var set = new Command(
            "set",
            "Change a setting immediately; PD remembers it\n\n"
                + "PD adds members, up to 7, until it survives as many failures as max-replicas promises.\n\n"
                + "Example: tkv ctl config set region-schedule-limit 8\n"
                + "Example: tkv ctl config set max-replicas 5 --wait"
        )
        {
            name,
            value,
            wait,
        };
        common.WithAdmin(set, async (admin, parsed, output, cancellation) =>
        {
            await admin.Scheduling.ChangeSettingAsync(
                await ShortNameAsync(admin, parsed.GetRequiredValue(name), cancellation),
                parsed.GetValue(value) ?? "",
                cancellationToken: cancellation
            );
            if (!parsed.GetValue(wait))
                return;
            await WaitForReplicasAsync(admin, output, common.Timeout(parsed), cancellation);
            await new PdMemberChanges(admin, output, common.Timeout(parsed), cancellation).AwaitPdAsync();
        });
        var show = new Command(
            "show",
            "Show the settings that can be changed, and their values\n\nExample: tkv ctl config show"
        );
        common.WithAdmin(show, async (admin, _, output, cancellation) =>
            Print(output, await admin.Scheduling.GetSettingsAsync(0, cancellation))
        );
        return new("config", "Show and change PD's settings\n\nExample: tkv ctl config show") { show, set };
    }

    /// <summary>Returns PD's name for a setting that may be named as in a configuration file.</summary>
    /// <exception cref="CommandException">Only a restart changes the setting.</exception>
    private static async Task<string> ShortNameAsync(AdminApi admin, string name, CancellationToken cancellation)
    {
        if (name.Split('.')[0] is not ("tikv" or "akka"))
            return name;
        var settings = await admin.Scheduling.GetSettingsAsync(0, cancellation);
        return settings.FirstOrDefault(setting => $"tikv.pd.{setting.Name}" == name)?.Name
            ?? throw new CommandException(
                ExitCode.Failed,
                $"{name} is not among the settings that 'tkv ctl config show' lists. If it is a node's setting, "
                    + "restart each node with the new value: --set NAME=VALUE, or an embedded node's option Settings"
            );
    }

    private static void Print(Output output, IReadOnlyList<PdSetting> settings)
    {
        if (output.Json)
        {
            output.JsonObject(json =>
            {
                foreach (var setting in settings)
                    json.WriteString(setting.Name, setting.Value);
            });
            return;
        }

        output.Table(
            ["setting", "value", "initially", "meaning"],
            settings.Select(s =>
                new[] { s.Name, s.Value, s.InitialValue == s.Value ? "-" : s.InitialValue, s.Description }
            )
        );
    }

    /// <param name="timeout">How long to wait for the next sign of progress.</param>
    private static async Task WaitForReplicasAsync(
        AdminApi admin,
        Output output,
        TimeSpan timeout,
        CancellationToken cancellation
    )
    {
        var settings = await admin.Scheduling.GetSettingsAsync(0, cancellation);
        var removesExtra = settings.Any(s => s is { Name: "remove-extra-replica", Value: "on" });
        var told = "";
        var progress = new StallDetector(timeout, TimeProvider.System);
        while (true)
        {
            var now = await admin.Stores.GetReplicationAsync(cancellation);
            var check = await admin.Regions.CheckAsync(cancellation);
            var lacking = Count(check, RegionProblem.MissingPeer);
            var oversized = removesExtra ? Count(check, RegionProblem.ExtraPeer) : 0;
            var text = Describe(now, lacking + oversized);
            if (text != told)
            {
                told = text;
                output.Message(text);
                output.Flush();
            }

            if (lacking + oversized == 0)
                return;
            if (progress.HasStalled(lacking, oversized))
            {
                throw new CommandException(
                    ExitCode.Failed,
                    $"not complete yet; PD continues in the background: {told}"
                );
            }

            await Task.Delay(_pollInterval, cancellation);
        }
    }

    private static long Count(CheckRegionsResponse check, RegionProblem problem) =>
        (long)(check.Problems.FirstOrDefault(p => p.Problem == problem)?.Regions ?? 0);

    private static string Describe(Replication now, long unfinished) =>
        $"{Math.Max(0, now.Regions - unfinished)} of {now.Regions} regions have "
        + $"{now.Replicas} replicas{(now.WaitsFor.Length > 0 ? $"; {now.WaitsFor}" : "")}";
}
