using System.Collections.Concurrent;
using System.Diagnostics;
using Akka.Actor;
using Akka.Configuration;
using Akka.Persistence;
using Akka.Persistence.Journal;
using TiKvActors.Client;
using TiKvActors.Persistence;
using TiKvActors.Stress.Check;

namespace TiKvActors.Stress.Tests;

/// <summary>Three worker processes run jobs and a projection, while workers and nodes are killed and paused.</summary>
[Trait("Tier", "Full")]
public sealed class JobFaultTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const int Jobs = 25_000;
    private const int JobsPerTransaction = 50;
    private const int OrderedJobs = 600;
    private const int Events = 10_000;
    private const int EventsPerWrite = 20;

    private readonly TemporaryDirectory _directory = new();
    private readonly TestProcess?[] _workers = new TestProcess?[3];
    private readonly ConcurrentBag<int> _committed = [];
    private ProcessCluster _cluster = null!;
    private TikvClient _client = null!;

    public async ValueTask InitializeAsync()
    {
        Needs.Unix("signals");
        _cluster = await ProcessCluster.StartAsync(ProcessCluster.Options(_directory.Path, 3), _ => { }, default);
        _client = await _cluster.ConnectAsync(new TikvClientOptions(), default);
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var worker in _workers.OfType<TestProcess>())
            await worker.DisposeAsync();
        await _client.DisposeAsync();
        await _cluster.DisposeAsync();
        _directory.Dispose();
    }

    [Fact]
    public async Task Each_committed_job_and_each_event_takes_effect_exactly_once()
    {
        // The records, the index and the completions are in different regions, so commits have two phases.
        TikvBytes[] splits = [new TupleKey("table:queue:checked"), new TupleKey("table:queue:checked", "record")];
        await _client.Admin.PreSplitAsync(splits, raw: false);
        var watch = Stopwatch.StartNew();
        var writers = Task.WhenAll(EnqueueAllAsync(), EnqueueInOrderAsync(), PersistAllAsync());
        var faults = 0;
        while (!writers.IsCompleted || !await IsDoneAsync())
        {
            Assert.True(watch.Elapsed < TimeSpan.FromMinutes(18), "the workers have not finished");
            await InjectFaultAsync(faults++);
        }

        await writers;
        output.WriteLine($"{_committed.Count} jobs and {Events} events in {watch.Elapsed}, with {faults} faults");
        var failing = _committed.Where(number => FateOf(number) is JobFate.Throw or JobFate.KillProcess).ToList();
        var letters = await JobWorker.Queue.ScanDeadLettersAsync(_client.Transactions).ToListAsync();
        Assert.Equal(failing.Order(), letters.Select(letter => int.Parse(letter.Id)).Order());
        Assert.Equal(_committed.Except(failing).Order(), await NumbersAsync(JobWorker.Completions));
        Assert.Equal(Enumerable.Range(0, Events), await NumbersAsync(JobWorker.AppliedEvents));
        foreach (var sequence in Enumerable.Range(0, OrderedJobs).GroupBy(JobWorker.ListOf))
            Assert.Equal($"{string.Join(' ', sequence)} ", await _client.Transactions.GetStringAsync(sequence.Key));
        var occurrences = await _client
            .Transactions.ScanPrefixAsync(JobWorker.Occurrences)
            .Select(pair => TupleKey.FromBytes(pair.Key).Get<string>(1))
            .ToListAsync();
        output.WriteLine($"{occurrences.Count} occurrences");
        Assert.True(occurrences.Count > 1);
        Assert.Distinct(occurrences);
    }

    private static JobFate FateOf(int number) =>
        number == 7 ? JobFate.KillProcess
        : number % 5000 == 1 ? JobFate.Throw
        : number % 100 == 2 ? JobFate.FailOnce
        : JobFate.Succeed;

    private async Task<bool> IsDoneAsync()
    {
        var status = await JobWorker.Queue.GetStatusAsync(_client.Transactions, limit: 1);
        output.WriteLine($"{status}");
        var applied = await _client.Transactions.CountAsync(KeyRange.Prefix(JobWorker.AppliedEvents));
        return status is { Backlog: 0, Scheduled: 0, Running: 0, Blocked: 0 } && applied >= Events;
    }

    private ValueTask<List<int>> NumbersAsync(TupleKey prefix) =>
        _client
            .Transactions.ScanPrefixAsync(prefix)
            .Select(pair => TupleKey.FromBytes(pair.Key).Get<int>(1))
            .ToListAsync();

    /// <summary>A pause of a worker outlasts its leases.</summary>
    private async Task InjectFaultAsync(int number)
    {
        await RunWorkersAsync(TimeSpan.FromSeconds(6));
        var worker = _workers[Random.Shared.Next(_workers.Length)]!;
        var node = _cluster.Nodes[Random.Shared.Next(_cluster.Nodes.Count)];
        switch (number % 4)
        {
            case 0:
                await worker.KillAsync();
                break;
            case 1:
                // Without a check, because a job may just have killed the worker.
                await Programs.RunAsync(["sh", "-c", $"kill -STOP {worker.Id}; sleep 9; kill -CONT {worker.Id}; true"]);
                break;
            default:
                await (number % 4 == 2 ? node.KillAsync() : node.PauseAsync());
                await RunWorkersAsync(TimeSpan.FromSeconds(4));
                await _cluster.HealAsync();
                break;
        }
    }

    /// <summary>Spaces the faults: lets the workers run for a time, and restarts those that die meanwhile.</summary>
    private async Task RunWorkersAsync(TimeSpan time)
    {
        for (var watch = Stopwatch.StartNew(); watch.Elapsed < time; await Task.Delay(200))
        {
            foreach (var (i, dead) in _workers.Index().Where(worker => worker.Item?.HasExited != false))
            {
                if (dead is not null)
                    await dead.DisposeAsync();
                _workers[i] = new(["dotnet", typeof(JobWorker).Assembly.Location, "job-worker", _cluster.Endpoints]);
            }
        }
    }

    /// <summary>Every eleventh transaction is rolled back.</summary>
    private Task EnqueueAllAsync() =>
        Parallel.ForEachAsync(
            Enumerable.Range(0, Jobs + (Jobs / 10)).Chunk(JobsPerTransaction).Index(),
            new ParallelOptions { MaxDegreeOfParallelism = 32 },
            async (batch, _) =>
            {
                var commits = batch.Index % 11 != 10;
                var jobs = batch.Item.Select(number => new CheckedJob(number, FateOf(number))).ToArray();
                await EnqueueAsync(jobs, job => new() { Id = $"{job.Number}" }, commits);
                Array.ForEach(commits ? batch.Item : [], _committed.Add);
            }
        );

    private async Task EnqueueInOrderAsync()
    {
        var jobs = Enumerable.Range(0, OrderedJobs).Select(number => new CheckedJob(number, JobFate.Append));
        foreach (var batch in jobs.Chunk(5))
            await EnqueueAsync(batch, job => new() { Sequence = $"{job.Number % JobWorker.Sequences}" }, commits: true);
    }

    /// <summary>A marker makes a repetition harmless. Ids can't, because completed jobs free them.</summary>
    private async Task EnqueueAsync(CheckedJob[] jobs, Func<CheckedJob, JobOptions> optionsOf, bool commits)
    {
        try
        {
            await _client.Transactions.RunAsync(async transaction =>
            {
                await transaction.InsertAsync(new TupleKey("enqueued", $"{jobs[0]}"), "");
                foreach (var job in jobs)
                    await JobWorker.Queue.EnqueueAsync(transaction, job, optionsOf(job));
                if (!commits)
                    transaction.RollBack();
            });
        }
        catch (KeyExistsException)
        {
            // An earlier try has committed.
        }
        catch (TikvException e) when (e.IsTransient || e is UndeterminedException)
        {
            await EnqueueAsync(jobs, optionsOf, commits);
        }
    }

    private async Task PersistAllAsync()
    {
        var config = ConfigurationFactory.ParseString(
            $"""
            akka.loglevel = OFF
            akka.persistence.journal.plugin = akka.persistence.journal.tikv
            akka.persistence.journal.tikv.connection-string = "{_cluster.Endpoints}"
            """
        );
        using var system = ActorSystem.Create("writer", config.WithFallback(TikvPersistence.DefaultConfiguration));
        for (var written = 0L; written < Events; )
        {
            // The entity stops when a write fails. The next one recovers its outcome.
            var ended = new TaskCompletionSource<long>();
            system.ActorOf(Props.Create(() => new Writer(ended)));
            written = await ended.Task;
        }
    }

    private sealed class Writer : ReceivePersistentActor
    {
        private readonly TaskCompletionSource<long> _ended;
        private int _stored;

        public Writer(TaskCompletionSource<long> ended)
        {
            _ended = ended;
            Recover<int>(_ => _stored++);
            Recover<RecoveryCompleted>(_ => Self.Tell("next"));
            Command<string>(_ => WriteNext());
        }

        public override string PersistenceId => "numbers";

        protected override void PostStop() => _ended.SetResult(_stored);

        private void WriteNext()
        {
            if (_stored == Events)
            {
                Context.Stop(Self);
                return;
            }

            var events = Enumerable
                .Range(_stored, EventsPerWrite)
                .Select(number => new Tagged(number, [JobWorker.Tag]));
            PersistAll(events.ToList(), _ => _stored++);
            DeferAsync("next", next => Context.System.Scheduler.ScheduleTellOnce(100, Self, next, Self));
        }
    }
}
