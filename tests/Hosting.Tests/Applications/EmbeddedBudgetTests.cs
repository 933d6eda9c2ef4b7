using System.Diagnostics;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>
/// What one operation allocates in an embedded node and its client: see "Budgets" in docs/internals/performance.md. It
/// counts the whole process, so no other test may run meanwhile.
/// </summary>
[Collection(nameof(EmbeddedBudgetTests))]
[CollectionDefinition(nameof(EmbeddedBudgetTests), DisableParallelization = true)]
public sealed class EmbeddedBudgetTests(ITestOutputHelper output)
{
    private const int QuietSamples = 10;

    [Fact]
    public async Task Work_on_a_table_allocates_no_more_than_its_budget()
    {
        Needs.OptimizedCode();
        (string Work, long Bytes)[] budgets =
        [
            ("get", 6_800),
            ("look-up", 7_700),
            ("page", 67_000),
            ("insert", 39_000),
            ("change two", 83_000),
            ("load", 1_390_000),
        ];
        await using var cluster = await TikvTestCluster.StartAsync().WaitAsync(TestApplication.Timeout);
        var transactions = cluster.Client.Transactions;
        var orders = new OrderTable("order");
        await transactions.RunAsync(orders.FillAsync);

        await Assert.AllAsync(budgets, async budget =>
        {
            var bytes = await MeasureAsync(() => orders.RunAsync(budget.Work, transactions), budget.Bytes);
            output.WriteLine($"{budget.Work}: {bytes}");
            Assert.InRange(bytes, 0.7 * budget.Bytes, 1.1 * budget.Bytes);
        });
    }

    /// <summary>
    /// Returns the lowest count that several operations reach. Others include the work of timers, or take a timestamp
    /// while the table's definition has no lease.
    /// </summary>
    private static async Task<long> MeasureAsync(Func<Task> operation, long budget)
    {
        var samples = new List<long>();
        var time = Stopwatch.StartNew();
        var quiet = 0;
        while (quiet < 2 * QuietSamples && (samples.Count <= QuietSamples || time.Elapsed < TestApplication.Timeout))
        {
            var before = GC.GetTotalAllocatedBytes(precise: true);
            await operation();
            samples.Add(GC.GetTotalAllocatedBytes(precise: true) - before);
            if (samples[^1] <= 1.1 * budget)
                quiet++;
        }

        return samples.Order().ElementAt(QuietSamples);
    }
}
