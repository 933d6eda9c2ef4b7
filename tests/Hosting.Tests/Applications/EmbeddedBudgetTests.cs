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
    private const int MaxSamples = 500;

    [Fact]
    public async Task Work_on_a_table_allocates_no_more_than_its_budget()
    {
        Needs.OptimizedCode();
        (string Work, long Bytes)[] budgets =
        [
            ("get", 6_800),
            ("look-up", 7_700),
            ("page", 67_000),
            ("insert", 37_500),
            ("change two", 78_000),
            ("load", 1_320_000),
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

    /// <summary>Returns the lowest count that several operations reach. Others include the work of timers.</summary>
    private static async Task<long> MeasureAsync(Func<Task> operation, long budget)
    {
        var samples = new List<long>();
        while (samples.Count < MaxSamples && samples.Count(bytes => bytes <= 1.1 * budget) < 2 * QuietSamples)
        {
            var before = GC.GetTotalAllocatedBytes(precise: true);
            await operation();
            samples.Add(GC.GetTotalAllocatedBytes(precise: true) - before);
        }

        return samples.Order().ElementAt(QuietSamples);
    }
}
