using System.CommandLine;
using TiKvActors.Benchmarks.Comparison;
using TiKvActors.Benchmarks.Postgres;
using TiKvActors.Host.Bench;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Benchmarks.Transports;

/// <summary>The command <c>./tkv measure transports</c>, which compares gRPC, actor messages and sessions.</summary>
internal static class TransportsCommand
{
    private const int Rounds = 3;

    private static readonly TimeSpan _runUp = TimeSpan.FromSeconds(0.5);

    public static Command Create()
    {
        var all = Workload.All.OfType<Workload<IDatabase>>().ToList();
        string[] ids = [.. all.Select(w => w.Id)];
        var workloads = new Argument<string[]>("WORKLOAD")
        {
            Description = $"Workloads to run (default: all): {string.Join(", ", ids)}",
            HelpName = "WORKLOAD",
        }.AcceptOnlyFromAmong(ids);
        var seconds = NumberOptions.Option("--seconds", "Duration of a turn in seconds", 3, 1, 60);
        var warmup = NumberOptions.Option("--warmup", "Seconds of load before a workload's first turn", 15, 1, 600);
        var command = new Command(
            "transports",
            """
            Compare the client over gRPC, the client over actor messages, and transaction sessions

            Starts three nodes in a temporary directory, and runs workloads of 'measure postgres' over each transport in
            turns. The actor system has Akka's default settings. Sessions run only the transfer.

            Example: ./tkv measure transports read transfer
            """
        )
        {
            workloads,
            seconds,
            warmup,
        };
        command.SetAction(
            (parsed, cancellation) =>
            {
                var wanted = parsed.GetValue(workloads) is { Length: > 0 } named ? named : ids;
                var io = parsed.InvocationConfiguration;
                return RunAsync(
                    all.Where(w => wanted.Contains(w.Id)),
                    TimeSpan.FromSeconds(parsed.GetValue(seconds)),
                    TimeSpan.FromSeconds(parsed.GetValue(warmup)),
                    new Output(io.Output, io.Error, json: false),
                    cancellation
                );
            }
        );
        return command;
    }

    private static async Task<int> RunAsync(
        IEnumerable<Workload<IDatabase>> workloads,
        TimeSpan turn,
        TimeSpan warmup,
        Output output,
        CancellationToken cancellation
    )
    {
        await using var servers = new OwnServers();
        var grpc = await servers.StartWithAccountsAsync(PostgresRun.Cluster, cancellation);
        var actors = new OwnDatabase(servers.ActorClient.Transactions);
        var sessions = new SessionTransfer(servers.Actors, servers.ActorEndpoints);
        output.Line("| workload | callers | gRPC | actor messages | sessions |\n| --- | ---: | ---: | ---: | ---: |");
        foreach (var workload in workloads)
        {
            List<LoadGenerator.Operation> ways = [workload.OperationOn(grpc), workload.OperationOn(actors)];
            if (workload.Id == "transfer")
                ways.Add((key, _, token) => sessions.RunAsync(key, Accounts.RandomColdKey(except: key), token));
            await RunRoundAsync(workload.Load(32, warmup), ways);
            foreach (var callers in (int[])[1, 32])
            {
                var rounds = new List<List<Turn>>();
                while (rounds.Count < Rounds)
                    rounds.Add(await RunRoundAsync(workload.Load(callers, turn), ways));
                var rates = ways.Select((_, way) => Median.Of(rounds.Select(round => round[way].PerSecond))).ToList();
                var others = rates
                    .Skip(1)
                    .Select(rate => FormattableString.Invariant($"{rate:N0} ({rate / rates[0]:0.00})"));
                output.Line(
                    FormattableString.Invariant(
                        $"| {workload.Title} | {callers} | {rates[0]:N0} | {string.Join(" | ", others)} |"
                    )
                );
                output.Flush();
            }
        }

        return ExitCode.Done;

        async Task<List<Turn>> RunRoundAsync(LoadOptions load, List<LoadGenerator.Operation> ways)
        {
            var turns = new List<Turn>();
            foreach (var way in ways)
                turns.Add(
                    await Turn.MeasureAsync(load with { Warmup = _runUp }, way, servers.ReadCpu, null, cancellation)
                );
            return turns;
        }
    }
}
