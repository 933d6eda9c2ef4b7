using System.CommandLine;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Benchmarks.Comparison;

/// <summary>The command <c>tkv measure watch</c>, which measures watches beside those of etcd.</summary>
internal static class WatchBenchCommand
{
    public static Command Create()
    {
        var etcd = new Option<string>("--etcd")
        {
            Description = "The etcd server",
            HelpName = "FILE",
            DefaultValueFactory = _ => "etcd",
        };
        var rounds = NumberOptions.Option("--rounds", "Number of turns for each figure", 3, 1, 99);
        var seconds = NumberOptions.Option("--seconds", "Duration of a turn in seconds", 5, 1, 60);
        var command = new Command(
            "watch",
            """
            Measure watches, compared with those of etcd

            Starts three nodes, and then three members of etcd. Takes about four minutes. Nothing else should run on the machine.

            Example: ./tkv measure watch
            """
        )
        {
            etcd,
            rounds,
            seconds,
        };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var output = new Output(
                    parsed.InvocationConfiguration.Output,
                    parsed.InvocationConfiguration.Error,
                    json: false
                );
                var program = parsed.GetRequiredValue(etcd);
                var turn = TimeSpan.FromSeconds(parsed.GetValue(seconds));
                var version = await EtcdContender.ReadVersionAsync(program, cancellation);
                var directory = Directory.CreateTempSubdirectory("tkv-watch-");
                try
                {
                    output.Message("measuring TiKvActors");
                    var ours = await MeasureAsync(
                        await OwnContender.StartAsync(Path.Combine(directory.FullName, "ours"), cancellation),
                        6 * turn
                    );
                    output.Message("measuring etcd");
                    var theirs = await MeasureAsync(
                        new EtcdContender(program, Path.Combine(directory.FullName, "etcd")),
                        turn
                    );
                    output.Table(
                        ["", "TiKvActors", $"etcd {version}"],
                        ours.Zip(theirs, (a, b) => new[] { a.What, a.Result, b.Result })
                    );
                    return ExitCode.Done;
                }
                finally
                {
                    directory.Delete(recursive: true);
                }

                async Task<List<(string What, string Result)>> MeasureAsync(IWatchable cluster, TimeSpan warmup)
                {
                    await using (cluster)
                        return await new WatchRun(cluster, parsed.GetValue(rounds), turn, cancellation).RunAsync(
                            warmup
                        );
                }
            }
        );
        return command;
    }
}
