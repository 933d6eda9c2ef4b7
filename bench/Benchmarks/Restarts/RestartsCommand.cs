using System.CommandLine;
using TiKvActors.Benchmarks.Comparison;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Stress.Disks;

namespace TiKvActors.Benchmarks.Restarts;

/// <summary>The command <c>./tkv measure restarts</c>, which finds the longest call of a rolling restart.</summary>
internal static class RestartsCommand
{
    private const string Servers = "servers";
    private const string Embedded = "embedded";

    public static Command Create()
    {
        var shape = new Option<string>("--shape") { Description = "Run only this shape" };
        var rounds = NumberOptions.Option("--rounds", "How often each node is restarted", 3, 1, 99);
        var sync = NumberOptions.Option("--sync-ms", "Delay of each sync; needs Linux and gcc", 0, 0, 2000);
        var pause = NumberOptions.Option(
            "--pause",
            "Seconds after a node is ready, in which leaders return",
            15,
            0,
            600
        );
        var kill = new Option<bool>("--kill") { Description = "Kill the nodes instead of stopping them" };
        var verbose = new Option<bool>("--verbose") { Description = "Print restarts, slow calls and the nodes' logs" };
        var command = new Command(
            "restarts",
            """
            Measure the longest call during a rolling restart

            Restarts three servers one after the other, and then three applications with embedded nodes. Meanwhile
            callers read and change keys in six regions. The oldest node stops first, so each restart moves PD.

            Example: ./tkv measure restarts --sync-ms 400
            """
        )
        {
            shape.AcceptOnlyFromAmong(Servers, Embedded),
            rounds,
            sync,
            pause,
            kill,
            verbose,
        };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var output = CommonOptions.TextOutput(parsed);
                var run = new RestartRun
                {
                    Rounds = parsed.GetValue(rounds),
                    Pause = TimeSpan.FromSeconds(parsed.GetValue(pause)),
                    Kills = parsed.GetValue(kill),
                    Log = parsed.GetValue(verbose) ? output.Message : _ => { },
                };
                output.Line("| shape | without a restart | a node stops | it returns | failed calls |");
                output.Line("| --- | ---: | ---: | ---: | ---: |");
                string[] shapes = parsed.GetValue(shape) is { } one ? [one] : [Servers, Embedded];
                foreach (var name in shapes)
                {
                    output.Line(RowOf(name, await MeasureAsync(run, name, parsed.GetValue(sync), cancellation)));
                    output.Flush();
                }

                output.Line("\nThe longest call in ms: the median of the restarts, and the worst.");
            }
        );
        return command;
    }

    private static async Task<RestartRun.Result> MeasureAsync(
        RestartRun run,
        string shape,
        int syncMilliseconds,
        CancellationToken cancellation
    )
    {
        using var disk = new FaultFs();
        var environment = syncMilliseconds > 0 ? disk.Environment : new Dictionary<string, string>();
        var calls = new LongestCall(run.Log);
        await using IDeployment deployment =
            shape == Servers
                ? new ServerDeployment(disk.Root, environment, calls, run.Log)
                : new EmbeddedDeployment(disk.Root, environment, calls, run.Log);
        await deployment.StartAsync(cancellation);
        if (syncMilliseconds > 0)
            disk.Set($"delay sync * {syncMilliseconds}");
        return await run.MeasureAsync(deployment, calls, cancellation);
    }

    private static string RowOf(string shape, RestartRun.Result result) =>
        $"| {shape} | {result.Quiet} | {Median.Of(result.Stops)} / {result.Stops.Max()} "
        + $"| {Median.Of(result.Returns)} / {result.Returns.Max()} | {result.Failures} |";
}
