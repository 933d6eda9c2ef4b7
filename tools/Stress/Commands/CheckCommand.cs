using System.CommandLine;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Commands.Servers;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Stress.Check;

namespace TiKvActors.Stress.Commands;

/// <summary>The command <c>tkv stress check</c>, and the hidden command that runs its client processes.</summary>
internal static class CheckCommand
{
    public static Command Create()
    {
        var seconds = NumberOptions.Option("--seconds", "Duration of the faults in seconds", 60, 1, 86_400);
        var clients = NumberOptions.Option(
            "--clients",
            "Number of concurrent clients, in all client processes together",
            24,
            1,
            10_000
        );
        var processes = NumberOptions.Option("--processes", "Number of client processes", 3, 1, 64);
        var keys = NumberOptions.Option(
            "--keys",
            "Number of distinct keys; fewer keys mean more conflicts",
            60,
            2,
            9_999
        );
        var workload = Workload();
        var seed = Seed();
        var faults = new Option<string>("--faults")
        {
            Description = "Kinds of faults to inject, or none",
            HelpName = "KIND[,KIND...]",
            DefaultValueFactory = _ => Names(Enum.GetValues<FaultKind>()),
        };
        faults.Validators.Add(result =>
        {
            if (Parse(result.GetValueOrDefault<string>()) is null)
                result.AddError(
                    $"--faults {result.GetValueOrDefault<string>()}: "
                        + $"must be none, or some of {Names(Enum.GetValues<FaultKind>())}"
                );
        });
        var history = new Option<FileInfo?>("--history")
        {
            Description = "File in which to save the recorded history (JSON lines, see tools/Stress/README.md)",
            HelpName = "FILE",
        };
        var checkOnly = new Option<FileInfo[]>("--check-only")
        {
            Description =
                "Only check these recorded histories, without starting a cluster; all must come from one machine",
            HelpName = "FILE",
            AllowMultipleArgumentsPerToken = true,
        };
        var json = new Option<bool>("--json") { Description = "Print the result as one JSON document" };
        var command = new Command(
            "check",
            """
            Check that a cluster stays consistent and loses no data under faults

            Starts a cluster in a temporary directory, and client processes that read and write: the first by gRPC, the others by
            actor messages. Meanwhile it kills, pauses and stops stores, cuts their power, cuts connections between stores and between
            clients and stores, kills and pauses clients, moves leaders and replicas, and splits and merges regions. The fault shuffle
            runs PD's schedulers shuffle-leader, shuffle-region and random-merge for a few seconds. Several faults can overlap. With
            --sites, a fault of a store affects its whole site, and a transfer chooses another primary site.

            Then it checks that the clients' history is linearizable (with --workload txn: that each transaction had its isolation
            level, snapshot or serializable, and that no money was lost), that writes resumed without intervention, that PD and the stores agree about the regions, and
            that their replicas are equal.

            Exit status 0: all of this is true. 1: it is not; the output shows the operations that prove it.

            Example: ./tkv stress check --seconds 60 --faults kill,pause
            Example: ./tkv stress check --workload txn --keys 20
            Example: ./tkv stress check --check-only history.jsonl
            """
        )
        {
            seconds,
            workload,
            clients,
            processes,
            keys,
            faults,
            seed,
            history,
            checkOnly,
            json,
        };
        var sites = new SiteFlags();
        sites.AddTo(command);
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var output = new Output(
                    parsed.InvocationConfiguration.Output,
                    parsed.InvocationConfiguration.Error,
                    parsed.GetValue(json)
                );
                if (parsed.GetValue(checkOnly) is { Length: > 0 } files)
                    return CheckOnly(files, output);
                var options = new CheckOptions
                {
                    Duration = TimeSpan.FromSeconds(parsed.GetValue(seconds)),
                    Clients = parsed.GetValue(clients),
                    Processes = Math.Min(parsed.GetValue(processes), parsed.GetValue(clients)),
                    Keys = parsed.GetValue(keys),
                    Workload = KindOf(parsed.GetValue(workload)),
                    Faults = Parse(parsed.GetValue(faults))!,
                    Sites = sites.Read(parsed),
                    Seed = parsed.GetValue(seed) ?? Random.Shared.Next(),
                    HistoryFile = parsed.GetValue(history)?.FullName,
                };
                var passed = await CheckRun.RunAsync(options, output, cancellation);
                output.Flush();
                return passed ? ExitCode.Done : ExitCode.Failed;
            }
        );
        return command;
    }

    /// <summary>The hidden command that <see cref="ClientProcesses"/> starts.</summary>
    public static Command CreateClient()
    {
        var endpoint = new Option<string>("--endpoint") { Required = true };
        var routes = new Option<string>("--routes") { DefaultValueFactory = _ => "" };
        var name = new Option<string>("--name") { Required = true };
        var site = new Option<string?>("--site");
        var certificates = new Option<string?>("--certificates");
        var actors = new Option<bool>("--actors");
        var clients = new Option<int>("--clients") { Required = true };
        var keys = new Option<int>("--keys") { Required = true };
        var seed = new Option<int>("--seed") { Required = true };
        var history = new Option<string>("--history") { Required = true };
        var workload = Workload();
        var command = new Command("check-client", "Run a client process of 'tkv stress check' (internal)")
        {
            endpoint,
            routes,
            name,
            site,
            clients,
            keys,
            seed,
            history,
            workload,
            certificates,
            actors,
        };
        command.Hidden = true;
        command.SetAction(
            async (parsed, cancellation) =>
            {
                using var writer = new HistoryWriter(parsed.GetRequiredValue(history), parsed.GetRequiredValue(name));
                var ways = parsed
                    .GetValue(routes)!
                    .Split(',', StringSplitOptions.RemoveEmptyEntries)
                    .Select(r => r.Split('='))
                    .ToDictionary(r => r[0], r => r[1]);
                var system = parsed.GetValue(actors) ? ApplicationSystem.Create() : null;
                var load = new LoadOptions(
                    parsed.GetRequiredValue(endpoint),
                    ways,
                    parsed.GetRequiredValue(name),
                    parsed.GetRequiredValue(clients),
                    parsed.GetRequiredValue(keys),
                    parsed.GetRequiredValue(seed),
                    parsed.GetValue(site),
                    parsed.GetValue(certificates) is { } folder
                        ? CampaignSecurity.ClientTls(folder, system is not null)
                        : null
                )
                {
                    Actors = system,
                };
                Func<Action, CancellationToken, Task> run =
                    KindOf(parsed.GetValue(workload)) == KeyKind.Transactional
                        ? new TransactionLoad(load, writer).RunAsync
                        : new CheckLoad(load, writer).RunAsync;
                using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
                var running = run(() => Console.Out.WriteLine(ClientProcesses.Connected), stop.Token);
                // Standard input is closed when the parent process wants this one to stop, and also when the parent has
                // stopped.
                var told = Task.Run(Console.In.ReadToEnd, CancellationToken.None);
                if (await Task.WhenAny(running, told) == told)
                    await stop.CancelAsync();
                await running;
                return ExitCode.Done;
            }
        );
        return command;
    }

    public static Option<int?> Seed() =>
        new("--seed")
        {
            Description =
                "Seed of the load and of the fault schedule, to repeat a run that printed it (default: random)",
            HelpName = "N",
        };

    public static KeyKind KindOf(string? workload) =>
        workload == CheckOptions.NameOf(KeyKind.Transactional) ? KeyKind.Transactional : KeyKind.Raw;

    public static Option<string> Workload()
    {
        var workload = new Option<string>("--workload")
        {
            Description =
                "Operations of the clients: raw (calls of every kind), "
                + "or txn (transactions that move money between keys)",
            HelpName = "raw|txn",
            DefaultValueFactory = _ => CheckOptions.NameOf(KeyKind.Raw),
        };
        workload.AcceptOnlyFromAmong(CheckOptions.NameOf(KeyKind.Raw), CheckOptions.NameOf(KeyKind.Transactional));
        return workload;
    }

    private static int CheckOnly(FileInfo[] files, Output output)
    {
        try
        {
            var report = CheckReport.Of(HistoryReader.Read(files.Select(f => f.FullName)), faults: null);
            report.Print(output);
            output.Flush();
            return report.HasPassed ? ExitCode.Done : ExitCode.Failed;
        }
        catch (FormatException e)
        {
            throw new CommandException(ExitCode.BadUsage, e.Message);
        }
    }

    private static string Names(IEnumerable<FaultKind> kinds) => string.Join(',', kinds.Select(PlannedFault.NameOf));

    /// <returns>Null if the text has an unknown name.</returns>
    private static List<FaultKind>? Parse(string? text)
    {
        var kinds = new List<FaultKind>();
        foreach (var name in text is null or "none" ? [] : text.Split(','))
        {
            var known = Enum.GetValues<FaultKind>().Where(k => PlannedFault.NameOf(k) == name).ToList();
            if (known.Count == 0)
                return null;
            kinds.AddRange(known);
        }

        return kinds;
    }
}
