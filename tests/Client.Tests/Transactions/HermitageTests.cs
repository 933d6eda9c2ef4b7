namespace TiKvActors.Client.Tests.Transactions;

/// <summary>
/// Runs each cell of the table of anomalies in docs/concepts/transactions.md. The keys 1 and 2 begin with 10 and 20, in
/// two regions. A step that has to wait delays the later steps of its own transaction only.
/// </summary>
public sealed class HermitageTests
{
    /// <summary>The steps of each anomaly, each with the name of its transaction, and how the anomaly shows.</summary>
    private static readonly Dictionary<string, (string Steps, Func<HermitageTests, bool> Shows)> _anomalies = new()
    {
        ["G0"] = ("A put 1 11, B put 1 12, A put 2 21, A commit, B put 2 22, B commit", run =>
            run.Stored is not ("11 21" or "12 22")
        ),
        ["G1a"] = ("A put 1 99, B get 1, A rollback, B get 1, B commit", run => run.Saw('B') != "10 10"),
        ["G1b"] = ("A put 1 99, B get 1, A put 1 11, A commit, B get 1, B commit", run => run.Saw('B') != "10 10"),
        ["G1c"] = ("A put 1 11, B put 2 22, A get 2, B get 1, A commit, B commit", run =>
            run.Saw('A') != "20" || run.Saw('B') != "10"
        ),
        ["OTV"] = (
            "A put 1 11, A put 2 21, A commit, B put 1 12, C get 1, B put 2 22, B commit, C get 2, C get 1, C commit",
            run => run.Saw('C') != "11 21 11"
        ),
        ["PMP"] = ("A scan, B put 3 30, B commit, A scan, A commit", run => run.Saw('A') != "10 20 10 20"),
        ["P4"] = ("A get 1, B get 1, A put 1 11, B put 1 11, A commit, B commit", run => run.Committed == "AB"),
        ["G-single"] = ("A get 1, B put 1 12, B put 2 18, B commit, A get 2, A commit", run => run.Saw('A') != "10 20"),
        ["G-single with a lock"] = ("A get 1, B put 1 12, B put 2 18, B commit, A lock 2, A commit", run =>
            run.Saw('A') == "10 18" && run.Committed == "BA"
        ),
        ["G2-item"] = ("A get 1, A get 2, B get 1, B get 2, A put 1 11, B put 2 21, A commit, B commit", run =>
            run.Committed == "AB"
        ),
        ["G2"] = ("A scan, B scan, A put 3 30, B put 4 40, A commit, B commit", run => run.Committed == "AB"),
        ["G2 with a reader"] = ("A scan, B put 2 25, B commit, C scan, C commit, A put 1 0, A commit", run =>
            run.Saw('C') == "10 25" && run.Committed == "BCA"
        ),
    };

    private readonly VirtualTime _time = new();
    private readonly FakeCluster _cluster;
    private readonly List<(char Name, string? Value)> _seen = [];

    public HermitageTests()
    {
        _cluster = new FakeCluster { Time = _time };
        _cluster.SplitTxn("2");
        _cluster.PutTxn("1", "10");
        _cluster.PutTxn("2", "20");
    }

    /// <summary>The names of the transactions that have committed, in that order.</summary>
    private string Committed { get; set; } = "";

    private string Stored => $"{_cluster.TxnValue("1")} {_cluster.TxnValue("2")}";

    public static TheoryData<string, TransactionIsolation, bool, string> Cells()
    {
        var page = File.ReadAllLines(Path.Combine(Checkout.Root, "docs/concepts/transactions.md"));
        var cells = new TheoryData<string, TransactionIsolation, bool, string>();
        foreach (var anomaly in _anomalies.Keys)
        {
            var row = page.Single(line => line.StartsWith($"| {anomaly} |", StringComparison.Ordinal));
            var texts = row.Split('|', StringSplitOptions.TrimEntries)[3..^1];
            for (var column = 0; column < 4; column++)
                cells.Add(anomaly, (TransactionIsolation)(column / 2), column % 2 == 1, texts[column]);
        }

        return cells;
    }

    [Theory]
    [MemberData(nameof(Cells))]
    public void Anomaly_occurs_where_the_docs_say_so(
        string anomaly,
        TransactionIsolation isolation,
        bool isPessimistic,
        string documented
    )
    {
        var (steps, shows) = _anomalies[anomaly];
        _time.Run(() => RunAsync(steps, new TransactionOptions { Isolation = isolation, Pessimistic = isPessimistic }));
        Assert.NotEmpty(Committed);
        Assert.Equal(documented, shows(this) ? "**possible**" : "prevented");
    }

    private string Saw(char name) => string.Join(' ', _seen.Where(seen => seen.Name == name).Select(s => s.Value));

    private async Task RunAsync(string steps, TransactionOptions options)
    {
        var client = (await _cluster.ConnectAsync()).Transactions;
        var transactions = new Dictionary<char, (ITransaction Transaction, Task Last)>();
        foreach (var step in steps.Split(", "))
        {
            var name = step[0];
            if (!transactions.TryGetValue(name, out var own))
                own = (await client.BeginAsync(options), Task.CompletedTask);
            transactions[name] = (own.Transaction, StepAsync(name, own.Transaction, own.Last, step.Split(' ')[1..]));
            await Task.Delay(TimeSpan.FromMilliseconds(100), _time);
        }

        await Task.WhenAll(transactions.Values.Select(own => own.Last));
    }

    private async Task StepAsync(char name, ITransaction transaction, Task previous, string[] words)
    {
        await previous;
        if (!transaction.IsOpen)
            return;
        try
        {
            switch (words)
            {
                case ["get", var key]:
                    _seen.Add((name, await transaction.GetStringAsync(key)));
                    break;
                case ["lock", var key]:
                    _seen.Add((name, (await transaction.LockAsync(key)).S()));
                    break;
                case ["scan"]:
                    await foreach (var pair in transaction.ScanAsync(KeyRange.All))
                        _seen.Add((name, pair.ValueString));
                    break;
                case ["put", var key, var value]:
                    await transaction.PutAsync(key, value);
                    break;
                case ["commit"]:
                    await transaction.CommitAsync();
                    Committed += name;
                    break;
                default:
                    transaction.RollBack();
                    break;
            }
        }
        catch (WriteConflictException)
        {
            Assert.False(transaction.IsOpen);
        }
    }
}
