using TiKvActors.Host.Bench;

namespace TiKvActors.Host.Tests.Bench;

public class LoadGeneratorTests
{
    private static readonly LoadOptions _options = new()
    {
        Workload = "test",
        Clients = 1,
        Keys = 10,
        ValueBytes = 1,
        Warmup = TimeSpan.Zero,
        Duration = TimeSpan.FromSeconds(2),
    };

    [Fact]
    public async Task Open_loop_sends_what_is_due_and_no_more()
    {
        var result = await LoadGenerator.RunAsync(
            _options with
            {
                Clients = 8,
                Rate = 100,
            },
            LoadGenerator.Only((_, _, _) => Task.CompletedTask),
            null,
            default
        );
        Assert.Equal(200, result.Done + result.Unsent);
    }

    [Fact]
    public async Task Open_loop_counts_a_stall_for_all_operations_that_it_holds_up()
    {
        var stall = TimeSpan.FromMilliseconds(200);
        var calls = 0;
        var result = await LoadGenerator.RunAsync(
            _options with
            {
                Rate = 100,
            },
            LoadGenerator.Only((_, _, c) => calls++ == 0 ? Task.Delay(stall, c) : Task.CompletedTask),
            null,
            default
        );

        // Ten of at most 200 operations were due in the first half of the stall.
        Assert.InRange(result.Latencies.Percentile(0.97), stall / 2, TimeSpan.MaxValue);
    }

    [Fact]
    public void Records_of_YCSB_have_distinct_keys_in_no_order()
    {
        var keys = Enumerable.Range(0, 10_000).Select(n => Convert.ToHexString(YcsbWorkload.Key(n))).ToList();
        Assert.Distinct(keys);
        Assert.NotEqual(keys.Order(StringComparer.Ordinal), keys);
    }
}
