using TiKvActors.Client.Queues;
using TiKvActors.Client.Tests.Programs;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Tests.Queues;

/// <summary>
/// Producers and workers use one queue at random, over a network with delays. Afterwards every committed version of
/// the table is read, and the history of each job is checked.
/// </summary>
public sealed class RandomQueueTests
{
    private const int SeedsPerTest = 6;

    public static TheoryData<int> FirstSeeds =>
        [.. Enumerable.Range(0, Tier.Count(1, 10)).Select(test => 1 + test * SeedsPerTest)];

    [Theory]
    [MemberData(nameof(FirstSeeds))]
    public void Each_job_ends_once_and_sequences_keep_their_order(int firstSeed)
    {
        var isReplay = int.TryParse(Environment.GetEnvironmentVariable("TKV_SEED"), out var only);
        var outcomes = new HashSet<string>();
        foreach (var seed in isReplay ? [only] : Enumerable.Range(firstSeed, SeedsPerTest))
        {
            var failure = Record.Exception(new QueueRun(seed, outcomes).Run);
            Assert.True(failure is null, $"TKV_SEED={seed}: {failure}");
        }

        HashSet<string> expected = ["completed", "replaced", "cancelled", "dead", "blocked", "successor", "lost"];
        Assert.Superset(isReplay ? [] : expected, outcomes);
    }

    private sealed record Work(int Number);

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
        private readonly Dictionary<int, ulong> _completed = [];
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
                    RepeatAsync(2000, RecoverAsync),
                    RepeatAsync(6000, own => OneIn(3) ? _queue.PauseAsync(own) : _queue.ResumeAsync(own)),
                ]);
                await DrainAsync(client);
                await CheckHistoryAsync(client);
            });

        private static int NumberOf(JobRecord job) => JsonTikvSerializer.Default.Deserialize<Work>(job.Value)!.Number;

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
            var id = OneIn(2) ? $"id{_random.Next(3)}" : null;
            var options = new JobOptions
            {
                Id = id ?? $"own{number}",
                Replace = id is not null && OneIn(2),
                Sequence = OneIn(3) ? null : $"s{_random.Next(2)}",
                Delay = OneIn(6) ? TimeSpan.FromSeconds(2) : null,
            };
            var cancels = id is not null && OneIn(5);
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
                        ? _queue.CancelAsync(transaction, id!)
                        : _queue.EnqueueAsync(transaction, new(number), options)
                );
                await _network.PauseAsync(OneIn(10) ? 2500 : 20);
                return (transaction, result);
            }
        }

        private async Task WorkAsync(ITransactionClient client)
        {
            var claim = await new JobClaim(Store.Table, _lease, default).RunAsync(client, 1 + _random.Next(3));
            await Task.WhenAll(claim.Jobs.Select(AttemptAsync));

            async Task AttemptAsync(JobRecord job)
            {
                await _network.PauseAsync(OneIn(15) ? 8000 : 400);
                var ending = _random.Next(12) switch
                {
                    0 when OneIn(2) => Task.FromResult(true), // Its process dies.
                    1 => Store.ApplyAsync(
                        client,
                        job.Id,
                        now => new JobEvent.HandBack(job.Claim, now.AddSeconds(1)),
                        default
                    ),
                    2 or 3 => Store.ApplyAsync(
                        client,
                        job.Id,
                        now => new JobEvent.Fail(job.Claim, "failed", now, OneIn(2)),
                        default
                    ),
                    _ => CompleteAsync(client, job),
                };
                if (!await ending)
                    _outcomes.Add("lost");
            }
        }

        private async Task<bool> CompleteAsync(ITransactionClient client, JobRecord job)
        {
            var (last, isHeld) = await client.RunAsync(
                async t => (t, await Store.ApplyAsync(t, job.Id, new JobEvent.Complete(job.Claim), default)),
                AnyOptions()
            );
            if (isHeld)
                _completed.Add(NumberOf(job), last.CommitTimestamp!.Value);
            return isHeld;
        }

        private Task RecoverAsync(ITransactionClient client) =>
            Store.ChangeOverdueAsync(
                client,
                JobState.Running,
                (job, now) => new JobEvent.Fail(job.Claim, "died", TimestampLayout.TimeOf(now), IsLast: false),
                default
            );

        /// <summary>No job may be left blocked, once all others have ended.</summary>
        private async Task DrainAsync(ITransactionClient client)
        {
            await _queue.ResumeAsync(client);
            await Task.Delay(2 * _lease, _time);
            await RecoverAsync(client);
            while (
                await new JobClaim(Store.Table, _lease, default).RunAsync(client, 10) is { UntilNext: { } pause } claim
            )
            {
                foreach (var job in claim.Jobs)
                    Assert.True(await CompleteAsync(client, job));
                await Task.Delay(pause, _time);
            }

            var status = await _queue.GetStatusAsync(client);
            Assert.Equal(new QueueStatus(0, null, 0, 0, status.DeadLetters), status);
        }

        private async Task CheckHistoryAsync(ITransactionClient client)
        {
            using var now = await client.SnapshotAsync();
            var calls = _enqueued.ToDictionary(call => call.Number);
            var previous = new Dictionary<int, JobRecord>();
            foreach (var timestamp in _cluster.CommitTimestampsBetween(0, now.Timestamp).Distinct().Order())
            {
                var records = await Store.Table.Jobs.ScanAsync(client.SnapshotAt(timestamp)).ToListAsync();
                var successors = records.Select(job => job.Next).OfType<JobRecord>().ToList();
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
                Assert.Distinct(running.Select(job => job.Sequence).OfType<string>());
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
                return completed == timestamp
                    ? "completed"
                    : throw new InvalidOperationException($"{job} has ended twice");
            if (_cancelled.Exists(call => call.Options.Id == job.Id && call.Committed == timestamp))
                return "cancelled";
            Assert.NotEqual(JobState.Dead, job.State);
            Assert.Contains(_enqueued, call =>
                call.Options is { Replace: true } && call.Options.Id == job.Id && remaining.ContainsKey(call.Number)
            );
            return "replaced";
        }
    }
}
