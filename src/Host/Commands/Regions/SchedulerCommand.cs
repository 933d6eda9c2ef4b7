using System.CommandLine;
using System.Globalization;
using Google.Protobuf;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands.Regions;

/// <summary>
/// The commands <c>tkv ctl scheduler …</c>, which control what PD does to spread regions and leaders.
/// </summary>
internal static class SchedulerCommand
{
    private static readonly TimeSpan _longestPause = TimeSpan.FromDays(365);

    public static Command Create(CommonOptions common, KeyNotation keys)
    {
        var pause = new Argument<double>("SECONDS") { Description = "How long to pause it" };
        pause.Validators.Add(result =>
        {
            if (result.Given<double>() is { } given && (given <= 0 || given > _longestPause.TotalSeconds))
                result.AddError($"SECONDS must be more than 0 and at most {_longestPause.TotalSeconds}");
        });
        return new(
            "scheduler",
            "Manage the schedulers, which balance regions and leaders\n\nExample: tkv ctl scheduler list"
        )
        {
            List(common, keys),
            Change(common, keys, "add", "Start a scheduler", SchedulerChange.Add),
            Change(common, keys, "remove", "Stop a scheduler permanently", SchedulerChange.Remove),
            Change(common, keys, "pause", "Pause a scheduler", SchedulerChange.Pause, pause),
            Change(common, keys, "resume", "Resume a paused scheduler", SchedulerChange.Resume),
        };
    }

    private static Command List(CommonOptions common, KeyNotation keys)
    {
        var command = new Command(
            "list",
            "List the schedulers and what they last found\n\nExample: tkv ctl scheduler list"
        );
        return common.WithAdmin(command, async (admin, parsed, output, cancellation) =>
        {
            var found = await admin.Scheduling.ListSchedulersAsync(cancellation);
            if (output.Json)
            {
                foreach (var status in found.Schedulers)
                    Json(output, status, Format);
                return;
            }

            output.Table(
                ["scheduler", "state", "operators", "last finding"],
                found.Schedulers.Select(s =>
                    new[]
                    {
                        Describe(s.Scheduler, Format),
                        s.PausedMillis == 0 ? "running" : $"paused for {Seconds(s.PausedMillis)}",
                        s.RunningOperators.ToString(CultureInfo.InvariantCulture),
                        s.Finding.Length == 0 ? "-" : s.Finding,
                    }
                )
            );
            var added = found.Schedulers.Where(s => s.Scheduler.StoreId == 0).Select(s => s.Scheduler.Name);
            output.Message($"can be added: {string.Join(", ", found.Names.Except(added))}");

            string Format(ByteString regionKey) => keys.Format(parsed, admin.Boundaries.KeyOf(regionKey));
        });
    }

    private static Command Change(
        CommonOptions common,
        KeyNotation keys,
        string verb,
        string description,
        SchedulerChange change,
        Argument<double>? pause = null
    )
    {
        var name = new Argument<string>("NAME") { Description = "Name of the scheduler, as 'list' shows it" };
        var store = NodeReference.StoreOption("Store of evict-leader or grant-leader");
        var start = new Option<string?>("--start")
        {
            Description = "First key of scatter-range; without it, the first of all keys",
            HelpName = "KEY",
        };
        var end = new Option<string?>("--end")
        {
            Description = "End of scatter-range, exclusive; without it, after all keys",
            HelpName = "KEY",
        };
        var command = new Command(
            verb,
            $"{description}\n\nExample: "
                + $"tkv ctl scheduler {verb} "
                + $"{(change == SchedulerChange.Pause ? "balance-region 600" : "evict-leader --store 2")}"
        )
        {
            name,
        };
        if (pause is not null)
            command.Add(pause);
        command.Add(store);
        command.Add(start);
        command.Add(end);
        return common.WithAdmin(command, async (admin, parsed, _, cancellation) =>
        {
            var scheduler = new Scheduler
            {
                Name = parsed.GetRequiredValue(name),
                StoreId = parsed.GetValue(store) is { } given ? await given.FindStoreIdAsync(admin, cancellation) : 0,
                StartKey = KeyOf(start),
                EndKey = KeyOf(end),
            };
            await admin.Scheduling.ChangeSchedulerAsync(
                scheduler,
                change,
                pause is null ? default : TimeSpan.FromSeconds(parsed.GetValue(pause)),
                cancellation
            );

            ByteString KeyOf(Option<string?> option) =>
                parsed.GetValue(option) is { } text
                    ? admin.Boundaries.RegionKeyOf(keys.Parse(parsed, option.Name, text))
                    : ByteString.Empty;
        });
    }

    private static string Describe(Scheduler scheduler, Func<ByteString, string> format) =>
        scheduler.Name
        + (scheduler.StoreId == 0 ? "" : $" of store {scheduler.StoreId}")
        + (scheduler.StartKey.IsEmpty ? "" : $" from {format(scheduler.StartKey)}")
        + (scheduler.EndKey.IsEmpty ? "" : $" to {format(scheduler.EndKey)}");

    private static void Json(Output output, SchedulerStatus status, Func<ByteString, string> format) =>
        output.JsonObject(json =>
        {
            json.WriteString("name", status.Scheduler.Name);
            if (status.Scheduler.StoreId != 0)
                json.WriteNumber("store", status.Scheduler.StoreId);
            if (!status.Scheduler.StartKey.IsEmpty || !status.Scheduler.EndKey.IsEmpty)
            {
                json.WriteString("start", format(status.Scheduler.StartKey));
                json.WriteString("end", format(status.Scheduler.EndKey));
            }

            json.WriteNumber("pausedMs", status.PausedMillis);
            json.WriteNumber("operators", status.RunningOperators);
            json.WriteString("finding", status.Finding);
        });

    private static string Seconds(ulong millis) =>
        string.Create(CultureInfo.InvariantCulture, $"{millis / 1000.0:0} s");
}
