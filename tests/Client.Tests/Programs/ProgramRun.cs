using TiKvActors.Client.Transactions;

namespace TiKvActors.Client.Tests.Programs;

/// <summary>Runs the random transactions of one seed, several at a time, and checks their results.</summary>
internal sealed class ProgramRun
{
    private readonly VirtualTime _time = new();
    private readonly FakeCluster _cluster;
    private readonly List<Action> _checks = [];
    private readonly List<RandomTransaction> _concluded = [];
    private readonly Dictionary<ITransactionClient, string> _shards = [];
    private int _transactions;

    public ProgramRun(int seed)
    {
        Random = new Random(seed);
        _cluster = new FakeCluster { Time = _time, TwoPhasesOnly = OneIn(4) };
        Network = new RandomNetwork(_cluster, Random) { HasFaults = OneIn(2) };
    }

    public Random Random { get; }

    public RandomNetwork Network { get; }

    public History History { get; } = new();

    /// <summary>The calls and their results, for the message of a failure.</summary>
    public List<string> Trace { get; } = [];

    public TimeSpan Now => _time.GetElapsedTime(0);

    public bool OneIn(int times) => Random.Next(times) == 0;

    public string AnyKey() => History.PlainKeys[Random.Next(History.PlainKeys.Length)];

    public Dictionary<string, string?> StoredValues() => History.Keys.ToDictionary(key => key, _cluster.TxnValue);

    public void Note(string text) => Trace.Add($"{Now.TotalMilliseconds, 7:0} ms  {text}");

    /// <summary>Returns a token that is occasionally cancelled, immediately or within the given time.</summary>
    public CancellationToken AnyToken(int maxMilliseconds = 40)
    {
        if (!OneIn(5))
            return new CancellationToken(canceled: OneIn(40));
        var source = new CancellationTokenSource();
        Network.Later(maxMilliseconds, source.Cancel);
        return source.Token;
    }

    public void Run() =>
        _time.Run(async () =>
        {
            foreach (var key in History.Keys.Where(_ => OneIn(3)))
                Network.Later(500, () => _cluster.SplitTxn(key));
            TikvClient[] clients = [await ConnectAsync(), await ConnectAsync()];
            await Task.WhenAll(
                Enumerable.Range(0, Random.Next(1, 5)).Select(i => RunCallerAsync(clients[i % 2].Transactions))
            );
            await Task.Delay(TimeSpan.FromSeconds(1), _time);
            foreach (var program in _concluded.OrderBy(program => program.CommitTs ?? ulong.MaxValue))
                program.Replay();
            _concluded.ForEach(program => program.CheckOutcome());
            _checks.ForEach(check => check());
            Assert.True(
                Network.HasFaults || _cluster.LockCount == 0,
                "a lock is left, although all transactions have ended"
            );

            Network.HasFaults = false;
            await Task.Delay(TimeSpan.FromSeconds(40), _time);
            await CheckStoredValuesAsync(clients[0].Transactions);
        });

    private static ulong NewestOf(IEnumerable<RandomTransaction> programs) =>
        programs.Max(program => program.CommitTs) ?? 0;

    private async Task<TikvClient> ConnectAsync()
    {
        var shard = Random.Next(History.Shards.Length);
        var client = await _cluster.ConnectAsync(
            options =>
                options with
                {
                    ScanPagePairs = 2,
                    MinCounterShards = CounterEncoding.Shards,
                    Random = new FixedShard(shard),
                },
            callTimeout: TimeSpan.FromSeconds(2)
        );
        _shards[client.Transactions] = History.Shards[shard];
        return client;
    }

    private async Task ConcludeAsync(RandomTransaction program, ITransactionClient client)
    {
        await program.ConcludeAsync(client);
        _concluded.Add(program);
    }

    private async Task RunCallerAsync(ITransactionClient client)
    {
        for (var i = 0; i < 6; i++)
        {
            var options = new TransactionOptions
            {
                Pessimistic = OneIn(2),
                Isolation = (TransactionIsolation)Random.Next(2),
            };
            await (OneIn(2) ? BeginAndEndAsync(client, options) : RunWithRetriesAsync(client, options));
            if (OneIn(3))
                await ReadCommittedAsync(client);
        }
    }

    private async Task BeginAndEndAsync(ITransactionClient client, TransactionOptions options)
    {
        var acknowledged = NewestOf(_concluded);
        RandomTransaction program;
        await using (var transaction = await client.BeginAsync(options))
        {
            Assert.True(transaction.StartTimestamp >= acknowledged, "a snapshot lacks an earlier commit");
            program = NewProgram(client, transaction, options);
            await program.RunAsync();
            if (!OneIn(6))
                await program.EndAsync();
        }

        await ConcludeAsync(program, client);
    }

    private async Task RunWithRetriesAsync(ITransactionClient client, TransactionOptions options)
    {
        var runs = new List<RandomTransaction>();
        var token = AnyToken(300);
        var failure = await Record.ExceptionAsync(() => client.RunAsync(BodyAsync, options, token));
        runs.LastOrDefault()?.NoteEndOfRun(failure, token);
        foreach (var program in runs)
            await ConcludeAsync(program, client);
        Assert.True(runs.SkipLast(1).All(program => program.CommitTs is null), "a committed transaction has run again");

        async Task BodyAsync(ITransaction transaction)
        {
            var program = NewProgram(client, transaction, options);
            runs.Add(program);
            await program.RunAsync();
            if (OneIn(4))
                await program.EndAsync();
            program.NoteRunningCalls();
        }
    }

    private RandomTransaction NewProgram(
        ITransactionClient client,
        ITransaction transaction,
        TransactionOptions options
    ) =>
        new(
            this,
            $"{(options.Pessimistic ? "P" : "O")}{++_transactions}-{options.Isolation}",
            transaction,
            options,
            _shards[client]
        );

    private async Task ReadCommittedAsync(ITransactionClient client)
    {
        var key = AnyKey();
        // A batch reads a snapshot. A get is linearizable, but has no place among the timestamps of other keys.
        var isBatch = OneIn(2);
        var earlier = _concluded.ToList();
        try
        {
            var value = isBatch ? (await client.BatchGetAsync([key]))[0].S() : await client.GetStringAsync(key);
            _checks.Add(() =>
            {
                var acknowledged = NewestOf(earlier.Where(program => isBatch || program.Written.Contains(key)));
                Assert.True(
                    value == History.ValueAt(key, acknowledged) || History.Writes(key, acknowledged).Contains(value),
                    $"a read of committed values has returned {value ?? "nothing"} for {key}"
                );
            });
        }
        catch (DeadlineExceededException)
        {
            // Traces have no error messages, because those may describe the real thread pool.
            Note("the read timed out");
        }
    }

    private async Task CheckStoredValuesAsync(ITransactionClient client)
    {
        using var now = await client.SnapshotAsync();
        foreach (var timestamp in History.Timestamps.Prepend(now.Timestamp))
        {
            var stored = (await client.SnapshotAt(timestamp).BatchGetAsync(History.Keys)).Select(value => value.S());
            var expected = History.Keys.Select(key => History.ValueAt(key, timestamp));
            Assert.True(
                stored.SequenceEqual(expected),
                $"the stores have {string.Join(',', stored)}, not {string.Join(',', expected)}"
            );
        }
    }

    private sealed class FixedShard(int shard) : Random(1)
    {
        public override double NextDouble() => (double)shard / CounterEncoding.Shards;
    }
}
