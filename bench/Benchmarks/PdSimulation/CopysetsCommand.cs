using System.CommandLine;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Benchmarks.PdSimulation;

/// <summary>The command <c>./tkv measure copysets</c>.</summary>
internal static class CopysetsCommand
{
    public static Command Create()
    {
        var stores = NumberOptions.Option("--stores", "Number of stores at the beginning", 9, 6, 1000);
        var command = new Command("copysets", "Simulate the loss and addition of stores, with and without copysets")
        {
            stores,
        };
        command.SetAction(parsed =>
        {
            var output = new Output(
                parsed.InvocationConfiguration.Output,
                parsed.InvocationConfiguration.Error,
                json: false
            );
            var with = new CopysetTrial(parsed.GetValue(stores), hasCopysets: true).Run();
            var without = new CopysetTrial(parsed.GetValue(stores), hasCopysets: false).Run();
            output.Table(
                ["step", "repair s", "moved peers", "imbalance %", "pairs", "pairs without busy regions"],
                [.. with.Zip(without, RowOf)]
            );
            output.Line("With / without copysets. Pairs: two stores that share a region.");
            output.Flush();
        });
        return command;
    }

    private static string[] RowOf(CopysetTrial.Result with, CopysetTrial.Result without)
    {
        return
        [
            with.Step,
            Both(r => r.Repair.TotalSeconds),
            Both(r => r.MovedPeers),
            Both(r => 100 * r.Data.Deviation),
            Both(r => r.Pairs),
            Both(r => r.QuietPairs),
        ];

        string Both(Func<CopysetTrial.Result, double> figure) => $"{figure(with):0} / {figure(without):0}";
    }
}
