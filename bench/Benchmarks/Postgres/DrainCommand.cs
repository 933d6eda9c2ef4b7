using System.CommandLine;
using System.Diagnostics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using TiKvActors.Client;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>The command <c>./tkv measure drain</c>, which empties a full queue here and in PostgreSQL.</summary>
internal static class DrainCommand
{
    private const int JobsPerTransaction = 500;

    public static Command Create()
    {
        var jobs = NumberOptions.Option("--jobs", "Jobs that wait at the start", 1_000_000, 1000, 100_000_000);
        var slots = NumberOptions.Option("--slots", "Jobs that run at once", 32, 1, 100_000);
        var workers = NumberOptions.Option("--workers", "Our workers, which share the slots", 1, 1, 100);
        var rounds = NumberOptions.Option("--rounds", "Number of turns that each database gets", 3, 1, 99);
        var cluster = new Option<bool>("--cluster") { Description = "Three nodes, and a PostgreSQL with two standbys" };
        var alone = new Option<bool>("--no-postgres") { Description = "Measure only this build" };
        var command = new Command(
            "drain",
            $"""
            Compare how fast a queue is emptied with PostgreSQL's SKIP LOCKED

            Each turn fills a new database with jobs whose work takes no time, and then starts the workers.
            With more than {PostgresServers.MaxCallers} slots, PostgreSQL claims and completes its jobs in batches.

            Example: ./tkv measure drain --jobs 200000
            """
        )
        {
            jobs,
            slots,
            workers,
            rounds,
            cluster,
            alone,
        };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var output = CommonOptions.TextOutput(parsed);
                var postgres = parsed.GetValue(alone) ? null : PostgresInstallation.Find(null);
                var load = new Load(parsed.GetValue(jobs), parsed.GetValue(slots), parsed.GetValue(cluster));
                output.Line("| database | all jobs | first tenth | last tenth |\n| --- | ---: | ---: | ---: |");
                for (var round = 0; round < parsed.GetValue(rounds); round++)
                {
                    Print("TiKvActors", await DrainOursAsync(load, parsed.GetValue(workers), cancellation));
                    if (postgres is not null)
                        Print("PostgreSQL", await DrainTheirsAsync(load, postgres, cancellation));
                }

                void Print(string database, Progress progress)
                {
                    string[] rates = [progress.RateOf(0, 10), progress.RateOf(0, 1), progress.RateOf(9, 10)];
                    output.Line($"| {database} | {string.Join(" | ", rates)} |");
                    output.Flush();
                }
            }
        );
        return command;
    }

    private static async Task<Progress> DrainOursAsync(Load load, int workers, CancellationToken cancellation)
    {
        await using var servers = new OwnServers();
        var shape = load.IsCluster ? PostgresRun.Cluster : PostgresRun.Embedded;
        var client = await servers.StartAsync(shape, settings: [], cancellation);
        var queue = new TikvQueue<Mail>("mail");
        var batches = Enumerable.Repeat(Mail.Sample, load.Jobs).Chunk(JobsPerTransaction);
        await Parallel.ForEachAsync(batches, cancellation, async (batch, token) =>
            await client.Transactions.RunAsync(transaction => EnqueueAsync(transaction, batch), null, token)
        );

        var progress = new Progress(load.Jobs);
        using var application = new HostBuilder().ConfigureServices(AddWorkers).Build();
        await application.StartAsync(cancellation);
        await progress.Done.WaitAsync(cancellation);
        await application.StopAsync(cancellation);
        var left = await queue.GetStatusAsync(client.Transactions, limit: null, cancellation);
        return left.Backlog + left.Running + left.Scheduled + left.DeadLetters == 0
            ? progress
            : throw new CommandException(ExitCode.Failed, $"jobs have run twice, because others are left: {left}");

        async Task EnqueueAsync(ITransaction transaction, Mail[] batch)
        {
            foreach (var mail in batch)
                await queue.EnqueueAsync(transaction, mail, null, cancellation);
        }

        void AddWorkers(IServiceCollection services)
        {
            services.AddSingleton(client).AddSingleton(progress);
            for (var i = 0; i < workers; i++)
                services.AddTikvWorker<Mail, Progress>(queue, own =>
                    own.Concurrency = Math.Max(1, load.Slots / workers)
                );
        }
    }

    private static async Task<Progress> DrainTheirsAsync(
        Load load,
        PostgresInstallation installation,
        CancellationToken cancellation
    )
    {
        using var servers = new PostgresServers(installation);
        await using var pool = servers.Start(standbys: load.IsCluster ? 2 : 0);
        var jobs = new SqlJobs(pool);
        await jobs.CreateAsync(cancellation);
        await jobs.FillAsync(load.Jobs, cancellation);
        await new PostgresDatabase(pool).AnalyzeAsync(cancellation);

        var progress = new Progress(load.Jobs);
        if (load.Slots > PostgresServers.MaxCallers)
        {
            await jobs.DrainInBatchesAsync(load.Slots, progress.Count, cancellation);
            return progress;
        }

        var options = new ParallelOptions { MaxDegreeOfParallelism = load.Slots, CancellationToken = cancellation };
        await Parallel.ForAsync(0, load.Jobs, options, async (_, token) =>
        {
            await jobs.CompleteAsync(token);
            progress.Count();
        });
        return progress;
    }

    private sealed record Load(int Jobs, int Slots, bool IsCluster);

    /// <summary>Notes when each tenth of the jobs has run.</summary>
    private sealed class Progress(int jobs) : IJobHandler<Mail>
    {
        private readonly long _start = Stopwatch.GetTimestamp();
        private readonly TimeSpan[] _times = new TimeSpan[11];
        private readonly TaskCompletionSource _done = new(TaskCreationOptions.RunContinuationsAsynchronously);
        private long _count;

        public Task Done => _done.Task;

        public void Count()
        {
            var count = Math.Min(Interlocked.Increment(ref _count), jobs);
            _times[((10 * count) + jobs - 1) / jobs] = Stopwatch.GetElapsedTime(_start);
            if (count == jobs)
                _done.TrySetResult();
        }

        public string RateOf(int fromTenth, int toTenth) =>
            FormattableString.Invariant(
                $"{jobs / 10.0 * (toTenth - fromTenth) / (_times[toTenth] - _times[fromTenth]).TotalSeconds:N0} /s"
            );

        public Task HandleAsync(TikvJob<Mail> job, CancellationToken cancellationToken)
        {
            Count();
            return Task.CompletedTask;
        }
    }
}
