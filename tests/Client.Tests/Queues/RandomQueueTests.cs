using TiKvActors.Client.Queues;
using TiKvActors.Client.Tests.Programs;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Tests.Queues;

/// <summary>
/// Producers and workers use one queue at random, over a network with delays. In the model, a job has keys, which no
/// two handlers hold at once. Afterwards every committed version of the table is read, and each job's history checked.
/// </summary>
public sealed class RandomQueueTests
{
    private const int SeedsPerTest = 6;

    public static TheoryData<int> FirstSeeds =>
        [.. Enumerable.Range(0, Tier.Count(1, 10)).Select(test => 1 + test * SeedsPerTest)];

    [Theory]
    [MemberData(nameof(FirstSeeds))]
    public void Each_job_ends_once_and_no_two_handlers_hold_a_key(int firstSeed)
    {
        var isReplay = int.TryParse(Environment.GetEnvironmentVariable("TKV_SEED"), out var only);
        var outcomes = new HashSet<string>();
        foreach (var seed in isReplay ? [only] : Enumerable.Range(firstSeed, SeedsPerTest))
        {
            var failure = Record.Exception(new QueueRun(seed, outcomes).Run);
            Assert.True(failure is null, $"TKV_SEED={seed}: {failure}");
        }

        HashSet<string> expected =
        [
            "completed",
            "replaced",
            "cancelled",
            "discarded",
            "dead",
            "blocked",
            "successor",
            "lost",
            "namesakes",
        ];
        Assert.Superset(isReplay ? [] : expected, outcomes);
    }

    /// <param name="Keys">Each has its kind, a colon and its name.</param>
    private sealed record Work(int Number, string[] Keys);

    /// <summary>A handler that runs. It counts as stopped at the end of its lease.</summary>
    private sealed class Handler(Work work, DateTimeOffset leaseEnd)
    {
        public Work Work => work;

        public DateTimeOffset LeaseEnd { get; set; } = leaseEnd;
    }

    /// <summary>A committed enqueue or cancellation.</summary>
    /// <param name="Began">A timestamp from before its transaction.</param>
    private sealed record Call(int Number, JobOptions Options, ulong Began, ulong Committed);

    private sealed class QueueRun
    {
        private static readonly TimeSpan _lease = TimeSpan.FromSeconds(4);

        private readonly VirtualTime _time = new();
        private readonly TikvQueue<Work> _queue = new("work");
        private readonly List<Call> _enqueued = [];
        private readonly List<Call> _cancelled = [];
        private readonly HashSet<(string Id, JobState State, ulong Committed)> _discarded = [];
        private readonly List<Handler> _handlers = [];
        private readonly Dictionary<int, ulong?> _completed = [];
        private readonly HashSet<string> _outcomes;
        private readonly Random _random;
        private readonly FakeCluster _cluster;
        private readonly RandomNetwork _network;
        private int _count;

        public QueueRun(int seed, HashSet<string> outcomes)
        {
            _outcomes = outcomes;
            _random = new Random(seed);
            _cluster = new FakeCluster { Time = _time, TwoPhasesOnly = OneIn(3) };
            _network = new RandomNetwork(_cluster, _random);
        }

        private QueueStore Store => _queue.Store;

        private bool IsOver => _time.GetElapsedTime(0) > TimeSpan.FromSeconds(25);

        public void Run() =>
            _time.Run(async () =>
            {
                var client = (await _cluster.ConnectAsync()).Transactions;
                if (OneIn(2))
                    await _queue.ResumeAsync(client);
                await Task.WhenAll([
                    .. Enumerable.Range(0, 3).Select(_ => RepeatAsync(600, ProduceAsync)),
                    .. Enumerable.Range(0, 4).Select(_ => RepeatAsync(200, WorkAsync)),
                    RepeatAsync(2000, RescueAsync),
                    RepeatAsync(2000, SweepAsync),
                    RepeatAsync(1000, DiscardAsync),
                    .. Enumerable.Range(0, 2).Select(_ => RepeatAsync(3000, AdmitAsync)),
                    RepeatAsync(6000, own => OneIn(3) ? _queue.PauseAsync(own) : _queue.ResumeAsync(own)),
                ]);
                await DrainAsync(client);
                await CheckHistoryAsync(client);
                await _queue.DiscardDeadLettersAsync(client);
                await Task.Delay(_lease, _time);
                await SweepAsync(client);
                var left = await client.ScanAsync(KeyRange.All).ToListAsync();
                Assert.Equal([new TupleKey("table:queue:work")], left.Select(pair => TupleKey.FromBytes(pair.Key)));
            });

        private static Work WorkOf(JobRecord job) => JsonTikvSerializer.Default.Deserialize<Work>(job.Value)!;

        private static int NumberOf(JobRecord job) => WorkOf(job).Number;

        private static DateTimeOffset NowOf(ITransactionClient client) =>
            TimestampLayout.TimeOf(ReaderHandle.Open(client).Context.HighestTimestamp);

        private bool OneIn(int times) => _random.Next(times) == 0;

        private TransactionOptions AnyOptions() => new() { Pessimistic = OneIn(3) };

        private async Task RepeatAsync(int maxPauseMilliseconds, Func<ITransactionClient, Task> step)
        {
            var client = (await _cluster.ConnectAsync()).Transactions;
            while (!IsOver)
            {
                await _network.PauseAsync(maxPauseMilliseconds);
                try
                {
                    await step(client);
                }
                catch (TikvException e) when (e is TxnRetryableException or LockTimeoutException)
                {
                    // The fake stores don't detect deadlocks.
                    _outcomes.Add("conflict");
                }
            }
        }

        private async Task ProduceAsync(ITransactionClient client)
        {
            var number = ++_count;
            var options = AnyJobOptions(number);
            string?[] keys =
            [
                $"id:{options.Id}",
                options.Sequence is null ? null : $"sequence:{options.Sequence}",
                options.Series is null ? null : $"series:{options.Series}",
            ];
            var cancels = options.Id != $"own{number}" && OneIn(5);
            using var before = await client.SnapshotAsync();
            var (last, hasEffect) = await client.RunAsync(CallAsync, AnyOptions());
            if (hasEffect)
                (cancels ? _cancelled : _enqueued).Add(
                    new(number, options, before.Timestamp, last.CommitTimestamp!.Value)
                );

            async Task<(ITransaction, bool)> CallAsync(ITransaction transaction)
            {
                var result = await (
                    cancels
                        ? _queue.CancelAsync(transaction, options.Id!)
                        : _queue.EnqueueAsync(transaction, new(number, [.. keys.OfType<string>()]), options)
                );
                await _network.PauseAsync(OneIn(10) ? 2500 : 20);
                return (transaction, result);
            }
        }

        /// <summary>Discards a running or a blocked job, if possible of an id that has two.</summary>
        private async Task DiscardAsync(ITransactionClient client)
        {
            var running = await _queue.ScanAsync(client, JobState.Running).ToListAsync();
            var id = running.Find(job => job.Next is not null)?.Id ?? $"{_random.Next(3)}";
            var discard = new JobEvent.Discard(OneIn(2) ? JobState.Running : JobState.Blocked);
            var (last, hasEffect) = await client.RunAsync(async t =>
                (t, await Store.ApplyAsync(t, id, discard, default))
            );
            if (hasEffect)
                _discarded.Add((id, discard.State, last.CommitTimestamp!.Value));
        }

        /// <summary>Ids, sequences and series have the same names.</summary>
        private JobOptions AnyJobOptions(int number)
        {
            var id = OneIn(2) ? $"{_random.Next(3)}" : null;
            var sequence = OneIn(2) ? null : $"{_random.Next(2)}";
            return new JobOptions
            {
                Id = id ?? $"own{number}",
                Replace = id is not null && OneIn(2),
                Sequence = sequence,
                Series = sequence is null && OneIn(2) ? "0" : null,
                Interval = TimeSpan.FromMilliseconds(sequence is not null && OneIn(4) ? 500 : 0),
                Delay = OneIn(6) ? TimeSpan.FromSeconds(2) : null,
            };
        }

        private async Task WorkAsync(ITransactionClient client)
        {
            var claiming = new JobClaim(Store.Table, _lease, default) { IsOptimistic = OneIn(2) };
            var claim = await claiming.RunAsync(client, () => 1 + _random.Next(3));
            await Task.WhenAll(claim.Jobs.Select(AttemptAsync));

            async Task AttemptAsync(JobRecord job)
            {
                await HandleAsync(client, job);
                var ending = _random.Next(12) switch
                {
                    0 when OneIn(2) => Task.FromResult(true), // Its process dies.
                    1 => Store.EndAsync(
                        client,
                        job,
                        now => new JobEvent.HandBack(job.Claim, now.AddSeconds(1)),
                        default
                    ),
                    2 or 3 => FailAsync(job),
                    _ => CompleteAsync(client, job),
                };
                if (await ending)
                    return;
                _outcomes.Add("lost");
                Assert.False(await FailAsync(job));
            }

            Task<bool> FailAsync(JobRecord job) =>
                Store.EndAsync(client, job, now => new JobEvent.Fail(job.Claim, "failed", now, OneIn(2)), default);
        }

        private async Task HandleAsync(ITransactionClient client, JobRecord job)
        {
            var handler = new Handler(WorkOf(job), job.HeldUntil!.Value);
            var now = NowOf(client);
            var held = _handlers.Where(other => other.LeaseEnd > now).SelectMany(other => other.Work.Keys).ToList();
            if (handler.LeaseEnd > now)
                Assert.Empty(held.Intersect(handler.Work.Keys));
            if (held.Exists(key => handler.Work.Keys.Any(own => own.Split(':')[1] == key.Split(':')[1])))
                _outcomes.Add("namesakes");
            _handlers.Add(handler);
            try
            {
                await _network.PauseAsync(OneIn(15) ? 8000 : 800);
                var renewedAt = NowOf(client);
                if (!OneIn(6) || !await Store.Leases.RenewAsync(client, job, _lease, default))
                    return;
                // A worker gives up a job whose renewal has come too late.
                if (NowOf(client) < handler.LeaseEnd)
                    handler.LeaseEnd = renewedAt + _lease;
                await _network.PauseAsync(5000);
            }
            finally
            {
                _handlers.Remove(handler);
            }
        }

        private async Task<bool> CompleteAsync(ITransactionClient client, JobRecord job)
        {
            var (last, isHeld) = OneIn(2)
                ? await client.RunAsync(
                    async t => (t, await Store.ApplyAsync(t, job.Id, new JobEvent.Complete(job.Claim), default)),
                    AnyOptions()
                )
                : ((ITransaction?)null, (await Store.CompleteAllAsync(client, [job]))[0]);
            if (isHeld)
                _completed.Add(NumberOf(job), last?.CommitTimestamp);
            return isHeld;
        }

        private Task RescueAsync(ITransactionClient client) =>
            Store
                .RescueAsync(client, (job, now) => new(job.Claim, "died", TimestampLayout.TimeOf(now), false), default)
                .CountAsync()
                .AsTask();

        private Task SweepAsync(ITransactionClient client) => new QueueSweeper(Store.Table, client).RunAsync(default);

        private Task AdmitAsync(ITransactionClient client) => Store.Keys.AdmitArrivalsAsync(client, default);

        /// <summary>No job may be left blocked, once all others have ended.</summary>
        private async Task DrainAsync(ITransactionClient client)
        {
            await _queue.ResumeAsync(client);
            await Task.Delay(2 * _lease, _time);
            await RescueAsync(client);
            foreach (var job in await _queue.DrainAsync(client))
                _completed.Add(NumberOf(job), null);
        }

        private async Task CheckHistoryAsync(ITransactionClient client)
        {
            using var now = await client.SnapshotAsync();
            var calls = _enqueued.ToDictionary(call => call.Number);
            var previous = new Dictionary<int, JobRecord>();
            foreach (var timestamp in _cluster.CommitTimestampsBetween(0, now.Timestamp).Distinct().Order())
            {
                var records = await Store.Table.Jobs.ScanAsync(client.SnapshotAt(timestamp)).ToListAsync();
                var successors = records
                    .Select(job => job.Next)
                    .OfType<JobRecord>()
                    .Select(next => next with { State = JobState.Blocked })
                    .ToList();
                var jobs = records.Concat(successors).ToDictionary(NumberOf);
                _outcomes.UnionWith(
                    successors.Select(_ => "successor").Concat(records.Select(job => $"{job.State}".ToLowerInvariant()))
                );
                Assert.Equal(
                    calls.Values.Where(call => call.Committed == timestamp).Select(call => call.Number).Order(),
                    jobs.Keys.Except(previous.Keys).Order()
                );
                foreach (var number in previous.Keys.Except(jobs.Keys))
                    _outcomes.Add(CauseOfEnd(previous[number], timestamp, jobs));

                var running = records.FindAll(job => job.State == JobState.Running);
                Assert.Distinct(running.SelectMany(job => WorkOf(job).Keys));
                foreach (var job in running.Where(job => job.Sequence is not null))
                    Assert.DoesNotContain(jobs.Values, other =>
                        other.Sequence == job.Sequence
                        && other.State != JobState.Dead
                        && calls[NumberOf(other)].Committed < calls[NumberOf(job)].Began
                    );
                previous = jobs;
            }

            Assert.All(previous.Values, job => Assert.Equal(JobState.Dead, job.State));
        }

        private string CauseOfEnd(JobRecord job, ulong timestamp, Dictionary<int, JobRecord> remaining)
        {
            if (_completed.TryGetValue(NumberOf(job), out var completed))
                return (completed ?? timestamp) == timestamp && job.State == JobState.Running
                    ? "completed"
                    : throw new InvalidOperationException($"{job} has ended twice");
            if (_cancelled.Exists(call => call.Options.Id == job.Id && call.Committed == timestamp))
                return "cancelled";
            if (_discarded.Contains((job.Id, job.State, timestamp)))
                return "discarded";
            Assert.NotEqual(JobState.Dead, job.State);
            Assert.Contains(_enqueued, call =>
                call.Options is { Replace: true } && call.Options.Id == job.Id && remaining.ContainsKey(call.Number)
            );
            return "replaced";
        }
    }
}
