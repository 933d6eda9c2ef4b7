using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Transactions;

/// <summary>Tests <see cref="TikvSequence"/> and counters.</summary>
public sealed class NumberTests
{
    private readonly VirtualTime _time = new();
    private readonly FakeCluster _cluster = new();

    private int Commits => _cluster.KvRequests.Count(sent => sent.Request is PrewriteRequest);

    [Theory]
    [InlineData(1)]
    [InlineData(16)]
    public async Task Sequences_of_several_clients_issue_each_number_once(int maxBlockSize)
    {
        var sequences = new List<TikvSequence>();
        for (var i = 0; i < 3; i++)
            sequences.Add(new TikvSequence(await ConnectAsync(), "numbers", maxBlockSize));
        var callers = Enumerable.Range(0, 12).Select(i => Task.Run(() => TakeAsync(sequences[i % 3], 50)));

        var numbers = await Task.WhenAll(callers);
        Assert.All(numbers, own => Assert.Equal(own.Order(), own));
        Assert.Equal(600, numbers.SelectMany(own => own).Distinct().Count());
        Assert.InRange(numbers.Max(own => own.Max()), 600, 600 + 3 * (maxBlockSize - 1));
    }

    [Fact]
    public async Task Reset_spares_a_counter_with_a_longer_name()
    {
        var client = await ConnectAsync();
        await client.RunAsync(t => Task.WhenAll(t.AddToCounterAsync("likes:1"), t.AddToCounterAsync("likes:10")));
        await client.RunAsync(t => t.ResetCounterAsync("likes:1"));
        Assert.Equal((0, 1), (await client.GetCounterAsync("likes:1"), await client.GetCounterAsync("likes:10")));
    }

    [Fact]
    public async Task Blocks_grow_so_a_sequence_that_is_used_once_leaves_no_gap()
    {
        var client = await ConnectAsync();
        Assert.Equal(1, await new TikvSequence(client, "numbers").NextAsync());
        Assert.Equal(Enumerable.Range(2, 1023).Select(i => (long)i), await TakeAsync(new(client, "numbers"), 1023));
        Assert.Equal(11, Commits);
        Assert.Equal("1024", _cluster.TxnValue("numbers"));
    }

    [Fact]
    public void Quiet_sequence_has_no_gaps() =>
        _time.Run(async () =>
        {
            _cluster.Time = _time;
            var sequence = new TikvSequence(await ConnectAsync(), "numbers");
            for (var expected = 1; expected <= 10; expected++)
            {
                Assert.Equal(expected, await sequence.NextAsync());
                _time.Pass(TikvSequence.MaxBlockAge);
            }
        });

    /// <summary>Each seed mixes calls, pauses, new processes, and flashbacks with their fences.</summary>
    [Fact]
    public void Sequences_issue_no_number_again_that_a_flashback_has_kept() =>
        _time.Run(async () =>
        {
            _cluster.Time = _time;
            var client = await ConnectAsync();
            for (var seed = 0; seed < 50; seed++)
            {
                var random = new Random(seed);
                var key = $"numbers-{seed}";
                var sequences = new List<TikvSequence> { new(client, key) };
                var issued = new List<long>();
                var states = new List<(string Stored, int Issued)> { ("0", 0) };
                for (var step = 0; step < 30; step++)
                {
                    var sequence = sequences[random.Next(sequences.Count)];
                    issued.AddRange(await TakeAsync(sequence, random.Next(1, 20)));
                    Assert.True(issued.Distinct().Count() == issued.Count, $"seed {seed} has a duplicate");
                    states.Add((_cluster.TxnValue(key)!, issued.Count));
                    _time.Pass(TimeSpan.FromMilliseconds(random.Next(500)));
                    if (random.Next(5) == 0)
                        sequences.Add(new(client, key));
                    if (random.Next(5) > 0)
                        continue;
                    states = states[..random.Next(1, states.Count)];
                    issued = issued[..states[^1].Issued];
                    _time.Pass(TikvSequence.MaxBlockAge);
                    _cluster.PutTxn(key, states[^1].Stored);
                }
            }
        });

    /// <summary>
    /// A caller that comes during a reservation must not get a number that was reserved before it came.
    /// </summary>
    [Fact]
    public async Task Callers_of_an_ordered_sequence_share_the_next_commit()
    {
        var sequence = new TikvSequence(await ConnectAsync(), "numbers", maxBlockSize: 1);
        var open = new TaskCompletionSource<IRegionResponse?>();
        _cluster.OnKv = (_, _, _, _) => open.Task;
        using var cancellation = new CancellationTokenSource();
        var cancelled = sequence.NextAsync(cancellation.Token);
        var later = Enumerable.Range(0, 3).Select(_ => sequence.NextAsync()).ToList();
        await cancellation.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => cancelled);
        open.SetResult(null);

        long[] expected = [2, 3, 4];
        Assert.Equal(expected, await Task.WhenAll(later));
        Assert.Equal(2, Commits);
    }

    [Fact]
    public async Task Sequence_leaves_a_value_alone_that_is_not_a_number_and_recovers()
    {
        _cluster.PutTxn("numbers", "text");
        var sequence = new TikvSequence(await ConnectAsync(), "numbers");
        await Assert.ThrowsAsync<InvalidRequestException>(() => sequence.NextAsync());
        Assert.Equal("text", _cluster.TxnValue("numbers"));
        _cluster.PutTxn("numbers", "41");
        Assert.Equal(42, await sequence.NextAsync());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Counter_has_the_sum_of_the_committed_additions(bool isPessimistic)
    {
        var client = await ConnectAsync();
        var options = new TransactionOptions { Pessimistic = isPessimistic };
        var counter = new TupleKey("visits");
        await Parallel.ForAsync(0, 400, async (i, _) =>
            await client.RunAsync(own => own.AddToCounterAsync(counter, i % 2 == 0 ? 3 : -1), options)
        );
        await client.RunAsync(own => own.AddToCounterAsync(counter.Append(7), 1000));
        await using (var abandoned = await client.BeginAsync(options))
        {
            await abandoned.AddToCounterAsync(counter, 5);
            Assert.Equal(405, await abandoned.GetCounterAsync(counter));
        }

        Assert.Equal(400, await client.GetCounterAsync(counter));
        Assert.Equal(0, await client.GetCounterAsync("unused"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Concurrent_additions_of_one_transaction_all_count_and_share_a_key(bool isPessimistic)
    {
        var client = await ConnectAsync();
        var open = new TaskCompletionSource<IRegionResponse?>();
        _cluster.OnKv = (_, _, _, _) => open.Task;
        await using var transaction = await client.BeginAsync(new TransactionOptions { Pessimistic = isPessimistic });
        var additions = Task.WhenAll(Enumerable.Range(0, 200).Select(_ => transaction.AddToCounterAsync("visits")));
        open.SetResult(null);
        await additions;
        await transaction.CommitAsync();

        Assert.Equal("200", (await client.ScanPrefixAsync("visits").SingleAsync()).ValueString);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Quiet_counter_has_one_key(bool isPessimistic)
    {
        ITransactionClient[] clients = [await ConnectAsync(), await ConnectAsync()];
        var options = new TransactionOptions { Pessimistic = isPessimistic };
        for (var i = 0; i < 200; i++)
            await clients[i % 2].RunAsync(own => own.AddToCounterAsync("visits"), options);
        Assert.Equal("200", (await clients[0].ScanPrefixAsync("visits").SingleAsync()).ValueString);
    }

    [Theory]
    [InlineData(1, 0)]
    [InlineData(2, 100)]
    public async Task Counter_with_two_writers_has_few_keys_and_few_conflicts(int clients, int maxConflicts)
    {
        var client = await ConnectAsync();
        var other = clients == 1 ? client : await ConnectAsync();
        var conflicts = 0;
        for (var i = 0; i < 1000; i++)
        {
            await using var first = await client.BeginAsync();
            await first.AddToCounterAsync("visits");
            await other.RunAsync(second => second.AddToCounterAsync("visits"));
            if (await Record.ExceptionAsync(() => first.CommitAsync()) is WriteConflictException)
                conflicts++;
        }

        Assert.Equal(2000 - conflicts, await client.GetCounterAsync("visits"));
        Assert.InRange(conflicts, 0, maxConflicts);
        Assert.InRange(await client.CountAsync(KeyRange.Prefix("visits")), 2, 200);
    }

    private async Task<ITransactionClient> ConnectAsync() => (await _cluster.ConnectAsync()).Transactions;

    private static async Task<List<long>> TakeAsync(TikvSequence sequence, int count)
    {
        var numbers = new List<long>();
        while (numbers.Count < count)
            numbers.Add(await sequence.NextAsync());
        return numbers;
    }
}
