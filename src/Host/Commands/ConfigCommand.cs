using System.CommandLine;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands;

/// <summary>The commands <c>tkv ctl config …</c>, which show and change PD's settings while the cluster runs.</summary>
internal static class ConfigCommand
{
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
        var set = new Command(
            "set",
            "Change a setting at once; PD remembers it\n\nExample: tkv ctl config set region-schedule-limit 8"
        )
        {
            name,
            value,
        };
        set.SetAction(
            (parsed, cancellation) =>
                common.WithAdmin(parsed, cancellation, (admin, _) =>
                    admin.Scheduling.ChangeSettingAsync(
                        parsed.GetRequiredValue(name),
                        parsed.GetValue(value) ?? "",
                        cancellationToken: cancellation
                    )
                )
        );
        var show = new Command(
            "show",
            "Show the settings that can be changed, and their values\n\nExample: tkv ctl config show"
        );
        show.SetAction(
            (parsed, cancellation) =>
                common.WithAdmin(parsed, cancellation, async (admin, output) =>
                    Print(output, await admin.Scheduling.GetSettingsAsync(0, cancellation))
                )
        );
        return new("config", "Show and change PD's settings\n\nExample: tkv ctl config show") { show, set };
    }

    public static void Print(Output output, IReadOnlyList<PdSetting> settings)
    {
        if (output.Json)
        {
            output.JsonLine(json =>
            {
                json.WriteStartObject();
                foreach (var setting in settings)
                    json.WriteString(setting.Name, setting.Value);
                json.WriteEndObject();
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
}
