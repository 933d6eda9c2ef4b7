using System.CommandLine;
using System.Globalization;
using TiKvActors.Client;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands.Transactions;

/// <summary>The command <c>tkv ctl tso</c>, which takes a timestamp from PD or explains a given one.</summary>
internal static class TimestampCommand
{
    public static Command Create(CommonOptions common)
    {
        var given = new Argument<ulong?>("TIMESTAMP")
        {
            Arity = ArgumentArity.ZeroOrOne,
            Description =
                "Timestamp to explain, without asking PD how far it was ahead of wall-clock time (default: "
                + "request a new one)",
        };
        given.Validators.Add(result =>
        {
            if (result.Given<ulong>() > long.MaxValue)
                result.AddError("TIMESTAMP is too large: its time is in the year 3084 or later");
        });
        var command = new Command(
            "tso",
            "Request a timestamp from PD, or show the time of a given one\n\nExample: tkv ctl tso"
        )
        {
            given,
        };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var output = common.Output(parsed);
                if (parsed.GetValue(given) is { } timestamp)
                {
                    Print(output, (long)timestamp, clock: null);
                }
                else
                {
                    await using var tikv = await common.ConnectAsync(parsed, cancellation);
                    var admin = tikv.Admin;
                    Print(
                        output,
                        (long)await admin.GetTimestampAsync(cancellation),
                        await tikv.GetClockAsync(cancellation)
                    );
                }

                output.Flush();
                return ExitCode.Done;
            }
        );
        return command;
    }

    public static string Time(DateTimeOffset time) =>
        time.UtcDateTime.ToString("yyyy-MM-dd HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture);

    private static void Print(Output output, long timestamp, ClusterClock? clock)
    {
        var physical = TimestampLayout.Physical(timestamp);
        var logical = TimestampLayout.Logical(timestamp);
        var time = Time(clock?.TimeOf((ulong)timestamp) ?? DateTimeOffset.FromUnixTimeMilliseconds(physical));
        if (output.Json)
        {
            output.JsonObject(json =>
            {
                json.WriteNumber("timestamp", timestamp);
                json.WriteNumber("physicalMs", physical);
                json.WriteNumber("logical", logical);
                json.WriteString("time", time);
            });
            return;
        }

        output.Line(string.Create(CultureInfo.InvariantCulture, $"timestamp  {timestamp}"));
        output.Line(
            string.Create(CultureInfo.InvariantCulture, $"time       {time} ({physical} ms), logical {logical}")
        );
    }
}
