using System.CommandLine;
using System.CommandLine.Help;
using TiKvActors.Benchmarks.Clusters;
using TiKvActors.Benchmarks.Comparison;
using TiKvActors.Benchmarks.Failover;
using TiKvActors.Benchmarks.Journals;
using TiKvActors.Benchmarks.PdSimulation;
using TiKvActors.Benchmarks.Postgres;
using TiKvActors.Benchmarks.Remoting;
using TiKvActors.Benchmarks.Restarts;
using TiKvActors.Benchmarks.Scans;
using TiKvActors.Benchmarks.Sql;
using TiKvActors.Benchmarks.Transports;
using TiKvActors.Host.Commands.Common;

namespace TiKvActors.Benchmarks;

/// <summary>The commands <c>./tkv measure …</c>. The root is named after that script, which forwards to it.</summary>
internal static class MeasureCommands
{
    public static Command Root()
    {
        var measure = new Command("measure", "Run the benchmarks of bench/README.md\n\nExample: ./tkv measure etcd");
        measure.AddGroup(
            "Start a cluster and measure it",
            EtcdCommand.Create(),
            PostgresCommand.Create(),
            TransportsCommand.Create(),
            DrainCommand.Create(),
            JournalsCommand.Create(),
            WatchBenchCommand.Create(),
            FailoverCommand.Create(),
            RestartsCommand.Create(),
            ManyRegionsCommand.Create(),
            NineNodesCommand.Create(),
            ScaleCommand.Create(),
            OverloadCommand.Create(),
            SitesCommand.Create()
        );
        measure.AddGroup("Measure a running cluster", SqlCommand.Create());
        measure.AddGroup(
            "Measure one component",
            PdCommand.Create(),
            CopysetsCommand.Create(),
            ScansCommand.Create(),
            RemotingCommand.Create()
        );
        var root = new Command("tkv")
        {
            new HelpOption(),
            measure,
            ReadProbe.CreateCommand(),
            Instance.CreateCommand(),
            RemotingCommand.CreateReceiver(),
        };
        CommandHelp.AddTo(root);
        return root;
    }
}
