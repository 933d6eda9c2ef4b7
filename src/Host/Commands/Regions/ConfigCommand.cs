using System.CommandLine;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands.Regions;

/// <summary>The commands <c>tkv ctl config …</c>, which show and change PD's settings while the cluster runs.</summary>
internal static class ConfigCommand
{
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(250);

    public static Command Create(CommonOptions common)
    {
        var name = new Argument<string>("NAME") { Description = "Name of the setting, as 'show' prints it" };
        var value = new Argument<string>("VALUE")
        {
            Description =
                "New value, for example 8, 30m, on, or zone,host for a list; "
                + "without it, the value of the configuration file applies again",
            Arity = ArgumentArity.ZeroOrOne,
        };
        var wait = new Option<bool>("--wait") { Description = "Then wait until every region has all its replicas" };
        var set = new Command(
            "set",
            "Change a setting immediately; PD remembers it\n\n"
                + "max-replicas also adds PD members, up to 7, so that PD survives as many failures as the regions.\n\n"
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
                parsed.GetRequiredValue(name),
                parsed.GetValue(value) ?? "",
                cancellationToken: cancellation
            );
            if (parsed.GetRequiredValue(name) == "max-replicas")
                await new PdMemberChanges(admin, output, common.Timeout(parsed), cancellation).GrowAsync();
            if (parsed.GetValue(wait))
                await WaitForReplicasAsync(admin, output, common.Timeout(parsed), cancellation);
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
        var told = "";
        var progress = new StallDetector(timeout, TimeProvider.System);
        while (true)
        {
            var now = await admin.Stores.GetReplicationAsync(cancellation);
            var text = Describe(now);
            if (text != told)
            {
                told = text;
                output.Message(text);
                output.Flush();
            }

            if (now.Incomplete == 0)
                return;
            if (progress.HasStalled(now.Incomplete))
            {
                throw new CommandException(
                    ExitCode.Failed,
                    $"not complete yet; PD continues in the background: {told}"
                );
            }

            await Task.Delay(_pollInterval, cancellation);
        }
    }

    private static string Describe(Replication now) =>
        $"{now.Regions - now.Incomplete} of {now.Regions} regions have "
        + $"{now.Replicas} replicas{(now.WaitsFor.Length > 0 ? $"; {now.WaitsFor}" : "")}";
}
