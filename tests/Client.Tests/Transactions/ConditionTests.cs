using Google.Protobuf;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Transactions;

/// <summary>Random writes with conditions, in each kind of commit, against a dictionary.</summary>
public sealed class ConditionTests
{
    private static readonly string[] _keys = ["a", "b", "m", "n"];
    private static readonly string[] _values = ["", "x", "xy", new('x', 300)];

    [Fact]
    public void Transaction_commits_exactly_if_its_conditions_hold()
    {
        var outcomes = new HashSet<bool>();
        for (var seed = 0; seed < 40; seed++)
        {
            var failure = Record.Exception(() => Run(seed, outcomes));
            Assert.True(failure is null, $"seed {seed}: {failure}");
        }

        Assert.Equal(2, outcomes.Count);
    }

    private static void Run(int seed, HashSet<bool> outcomes)
    {
        var random = new Random(seed);
        var time = new VirtualTime();
        var cluster = new FakeCluster
        {
            Time = time,
            TwoPhasesOnly = seed % 4 == 0,
            ChecksConditions = seed % 3 != 0,
        };
        if (seed % 5 < 2)
            cluster.SplitTxn("m");
        time.Run(async () =>
        {
            var client = (await cluster.ConnectAsync()).Transactions;
            var stored = new Dictionary<string, string>();
            for (var round = 0; round < 40; round++)
            {
                await using var transaction = await client.BeginAsync(new() { Pessimistic = random.Next(3) == 0 });
                var model = new Model(new(stored), []);
                var error = await Record.ExceptionAsync(async () =>
                {
                    await WriteAsync(transaction, model, random);
                    await transaction.CommitAsync();
                });
                if (model.Failed.Count == 0)
                    Assert.Null(error);
                else
                    Assert.Contains(Assert.IsType<KeyNotFoundException>(error).Message, model.Failed);
                outcomes.Add(error is null);
                transaction.RollBack();
                stored = error is null ? model.Values : stored;
                var pairs = await client.ScanAsync(KeyRange.All).ToListAsync();
                Assert.Equal(stored, pairs.ToDictionary(pair => pair.KeyString, pair => pair.ValueString));
            }
        });
    }

    private static async Task WriteAsync(ITransaction transaction, Model model, Random random)
    {
        for (var left = random.Next(1, 5); left > 0; left--)
        {
            if (random.Next(5) == 0)
            {
                var savepoint = transaction.SetSavepoint();
                var undone = new Model(new(model.Values), []);
                await Record.ExceptionAsync(() => WriteOneAsync(transaction, undone, random));
                transaction.RollBackTo(savepoint);
            }

            if (random.Next(6) == 0)
                await transaction.LockAsync(Pick(_keys, random));
            await WriteOneAsync(transaction, model, random);
        }
    }

    private static Task WriteOneAsync(ITransaction transaction, Model model, Random random)
    {
        var key = Pick(_keys, random);
        var old = model.Values.GetValueOrDefault(key);
        var expected = random.Next(3) == 0 ? Pick([null, .. _values], random) : old;
        var condition = new Condition { IsPrefix = random.Next(2) == 0 };
        if (expected is not null)
            condition.Value = ByteString.CopyFromUtf8(expected);
        var beginsAlike = expected is not null && old?.StartsWith(expected, StringComparison.Ordinal) == true;
        if (old != expected && !(condition.IsPrefix && beginsAlike))
            model.Failed.Add(key);

        var value = Pick([null, .. _values], random);
        if (value is null)
            model.Values.Remove(key);
        else
            model.Values[key] = value;
        var checks = new KeyCondition(condition, _ => Task.FromResult<Exception>(new KeyNotFoundException(key)));
        var write = new KeyWrite(value is null ? Op.Del : Op.Put, key, value ?? "", checks);
        return ((ILayeredTransaction)transaction).WriteAllAsync([write], default);
    }

    private static T Pick<T>(T[] items, Random random) => items[random.Next(items.Length)];

    /// <param name="Failed">The keys whose conditions don't hold.</param>
    private sealed record Model(Dictionary<string, string> Values, HashSet<string> Failed);
}
