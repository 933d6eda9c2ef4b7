using System.Diagnostics;
using TiKvActors.Client;
using TiKvActors.Client.Locks;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>
/// Runs the recipes of the docs with 64 callers on two clients and one hot item. No call may fail. Each recipe adds 1
/// to something, which must not be lost.
/// </summary>
[Collection<SharedPlayground>]
public sealed class ContentionTests(SharedPlayground cluster, ITestOutputHelper output) : IAsyncDisposable
{
    private const int Callers = 64;

    private static readonly int _callsEach = Tier.Count(2, 8);
    private static readonly TransactionOptions _optimistic = new();
    private static readonly TransactionOptions _pessimistic = new() { Pessimistic = true };
    private static readonly TransactionOptions _guarded = _pessimistic with
    {
        Isolation = TransactionIsolation.Snapshot,
    };

    private static readonly TikvTable<Score, Guid> _scores = new("score", score => score.Item);
    private static readonly TikvIndex<Score> _ranking = _scores.Index("points", score => score.Points);
    private static readonly TikvTable<Vote, Guid> _votes = new("vote", vote => vote.Id);
    private static readonly TikvIndex<Vote> _votesOf = _votes.Reference(
        "score",
        _scores,
        vote => vote.Item,
        OnDelete.Cascade
    );

    /// <summary>Each body returns the number of commits that it has seen before its own.</summary>
    private static readonly Dictionary<
        string,
        (TransactionOptions[] Modes, Func<ITransaction, TupleKey, Task<long>> Body)
    > _recipes = new()
    {
        ["get and put"] = ([_optimistic], IncrementAsync),
        ["get and put, pessimistic"] = ([_pessimistic], IncrementAsync),
        ["lock and put"] = ([_pessimistic], LockAndIncrementAsync),
        ["lock and put, in both modes"] = ([_pessimistic, _optimistic], LockAndIncrementAsync),
        ["lock two keys"] = ([_pessimistic], LockTwoAsync),
        ["scan and insert"] = ([_optimistic], BookAsync),
        ["scan and insert, pessimistic"] = ([_pessimistic], BookAsync),
        ["lock, scan and insert"] = ([_pessimistic, _guarded], LockAndBookAsync),
        ["add to a counter and read it"] = ([_optimistic], AddAndReadAsync),
        ["update a record and add a child"] = ([_optimistic], VoteAsync),
    };

    private readonly TupleKey _item = new("contention", Guid.NewGuid());

    /// <summary>The timeout leaves room for a busy machine. The number of attempts shows starvation.</summary>
    private readonly TikvClient[] _clients =
    [
        new($"{cluster.Endpoint},callTimeout=2m"),
        new($"{cluster.Endpoint},callTimeout=2m"),
    ];
    private int _attempts;

    public static TheoryData<string> Recipes => [.. _recipes.Keys];

    private static int Calls => Callers * _callsEach;

    private Guid ItemId => _item.Get<Guid>(1);

    public async ValueTask DisposeAsync()
    {
        await _clients[0].Transactions.RunAsync(transaction => transaction.DeletePrefixAsync((TikvBytes)_item));
        foreach (var client in _clients)
            await client.DisposeAsync();
    }

    [Theory]
    [MemberData(nameof(Recipes))]
    public Task Callers_commit_one_after_another(string recipe)
    {
        var (modes, body) = _recipes[recipe];
        return ExpectEachNumberOnceAsync(caller =>
            RunAsync(caller, modes[caller / 2 % modes.Length], transaction => body(transaction, _item))
        );
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Parent_is_deleted_beside_those_who_add_children()
    {
        var reader = _clients[0].Transactions;
        await reader.RunAsync(transaction => _scores.PutAsync(transaction, new Score(ItemId, -1)));
        var callers = Enumerable
            .Range(0, Callers)
            .Select(i => Assert.ThrowsAsync<ReferenceViolationException>(() => AddAsync(i)))
            .ToList();
        await Eventually.TrueAsync(async () => await _votesOf.CountAsync(reader, new(ItemId)) > Callers, "votes exist");
        await RunAsync(0, _optimistic, async transaction =>
        {
            await _scores.DeleteAsync(transaction, ItemId);
            return 0;
        });
        await Task.WhenAll(callers);
        Assert.InRange(_attempts, 1, 40);
        Assert.False(await _votes.ScanAsync(reader).AnyAsync(vote => vote.Item == ItemId));
        Assert.Equal(0, await _ranking.CountAsync(reader, new(-1)));

        async Task AddAsync(int caller)
        {
            while (true)
                await _clients[caller % 2]
                    .Transactions.RunAsync(t => _votes.InsertAsync(t, new(Guid.NewGuid(), ItemId)));
        }
    }

    [Fact]
    public Task Sequences_issue_each_number_once()
    {
        var sequences = Array.ConvertAll(_clients, client => new TikvSequence(
            client.Transactions,
            _item,
            maxBlockSize: 1
        ));
        return ExpectEachNumberOnceAsync(async caller => await sequences[caller % 2].NextAsync() - 1);
    }

    [Fact]
    public async Task Workers_claim_each_job_once()
    {
        await _clients[0]
            .Transactions.RunAsync(transaction =>
                Task.WhenAll(Enumerable.Range(0, Calls).Select(job => transaction.PutAsync(_item.Append(job), "")))
            );
        await ExpectEachNumberOnceAsync(caller => RunAsync(caller, _pessimistic, async transaction =>
            {
                var job = Assert.Single(await transaction.LockAvailableAsync(KeyRange.Prefix(_item)));
                await transaction.DeleteAsync(job.Key);
                return await LockAndIncrementAsync(transaction, _item);
            }));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public Task Holders_of_a_distributed_lock_commit_one_after_another() =>
        ExpectEachNumberOnceAsync(async caller =>
        {
            await using var held = await new TikvLockProvider(_clients[caller % 2])
                .CreateLock("contention")
                .AcquireAsync();
            return await RunAsync(caller, _optimistic, async transaction =>
            {
                var before = await BookAsync(transaction, _item);
                await held.CommitAsync(transaction);
                return before;
            });
        });

    [Theory]
    [InlineData(false, TransactionIsolation.Snapshot)]
    [InlineData(true, TransactionIsolation.Snapshot)]
    [InlineData(true, TransactionIsolation.Serializable)]
    public async Task Counter_is_reset_beside_its_adders(bool isPessimistic, TransactionIsolation isolation)
    {
        var added = 0;
        var resetting = ResetAsync();
        await Task.WhenAll(Enumerable.Range(0, Callers).Select(AddAsync));
        Assert.Equal(added, await resetting + await _clients[0].Transactions.GetCounterAsync(_item));
        Assert.InRange(_attempts, 1, 20);

        async Task AddAsync(int caller)
        {
            while (!resetting.IsCompleted)
            {
                await _clients[caller % 2].Transactions.RunAsync(transaction => transaction.AddToCounterAsync(_item));
                Interlocked.Increment(ref added);
            }
        }

        async Task<long> ResetAsync()
        {
            await Eventually.TrueAsync(
                () => Task.FromResult(Volatile.Read(ref added) > 4 * Calls),
                "many shards exist"
            );
            var watch = Stopwatch.StartNew();
            var removed = await RunAsync(
                0,
                new() { Pessimistic = isPessimistic, Isolation = isolation },
                async transaction =>
                {
                    var sum = await transaction.GetCounterAsync(_item);
                    await transaction.ResetCounterAsync(_item);
                    return sum;
                }
            );
            output.WriteLine($"{_attempts} attempts in {watch.ElapsedMilliseconds} ms");
            return removed;
        }
    }

    private static async Task<long> VoteAsync(ITransaction transaction, TupleKey item)
    {
        var id = item.Get<Guid>(1);
        var before = (await _scores.GetAsync(transaction, id))?.Points ?? 0;
        await _scores.PutAsync(transaction, new Score(id, before + 1));
        await _votes.InsertAsync(transaction, new Vote(Guid.NewGuid(), id));
        return before;
    }

    private static async Task<long> IncrementAsync(ITransaction transaction, TupleKey item)
    {
        var before = await transaction.GetObjectAsync<long>(item);
        await transaction.PutObjectAsync(item, before + 1);
        await transaction.InsertAsync(item.Append(before), "");
        return before;
    }

    private static async Task<long> LockAndIncrementAsync(ITransaction transaction, TupleKey item)
    {
        var before = await transaction.LockObjectAsync<long>(item);
        await transaction.PutObjectAsync(item, before + 1);
        return before;
    }

    private static async Task<long> LockTwoAsync(ITransaction transaction, TupleKey item)
    {
        await transaction.LockAsync([item.Append("other"), item]);
        return await LockAndIncrementAsync(transaction, item);
    }

    private static async Task<long> BookAsync(ITransaction transaction, TupleKey item)
    {
        var before = await transaction.ScanPrefixAsync(item).CountAsync();
        await transaction.PutAsync(item.Append(Guid.NewGuid()), "");
        return before;
    }

    private static async Task<long> LockAndBookAsync(ITransaction transaction, TupleKey item)
    {
        await transaction.LockAsync(item);
        return await BookAsync(transaction, item);
    }

    private static async Task<long> AddAndReadAsync(ITransaction transaction, TupleKey item)
    {
        await transaction.AddToCounterAsync(item);
        return await transaction.GetCounterAsync(item) - 1;
    }

    private Task<long> RunAsync(int caller, TransactionOptions mode, Func<ITransaction, Task<long>> body) =>
        _clients[caller % 2]
            .Transactions.RunAsync(
                transaction =>
                {
                    Interlocked.Increment(ref _attempts);
                    return body(transaction);
                },
                mode
            );

    private async Task ExpectEachNumberOnceAsync(Func<int, Task<long>> call)
    {
        var watch = Stopwatch.StartNew();
        var byCaller = await Task.WhenAll(Enumerable.Range(0, Callers).Select(CallAsync));
        var results = byCaller.SelectMany(own => own).ToList();
        output.WriteLine(
            $"{(double)_attempts / Calls:0.0} attempts a commit, {Calls / watch.Elapsed.TotalSeconds:0} commits/s, "
                + $"slowest call {results.Max(result => result.Milliseconds)} ms"
        );
        Assert.Equal(Enumerable.Range(0, Calls), results.Select(result => (int)result.Number).Order());
        Assert.InRange(_attempts, 0, 5 * Calls);

        async Task<List<(long Number, long Milliseconds)>> CallAsync(int caller)
        {
            var own = new List<(long, long)>();
            while (own.Count < _callsEach)
            {
                var began = watch.ElapsedMilliseconds;
                own.Add((await call(caller), watch.ElapsedMilliseconds - began));
            }

            return own;
        }
    }

    private sealed record Score(Guid Item, long Points);

    private sealed record Vote(Guid Id, Guid Item);
}
