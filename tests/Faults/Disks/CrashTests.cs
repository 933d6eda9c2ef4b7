namespace TiKvActors.Faults.Disks;

/// <summary>Short runs of the crash tool. docs/internals/testing.md describes the long ones.</summary>
public sealed class CrashTests
{
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Nothing_acknowledged_is_lost_by_kills()
    {
        using var run = new CrashRun(new CrashOptions { Rounds = 3, Seed = 11 }, TextWriter.Null);
        await run.RunAsync();
    }

    [Fact, NeedsGcc]
    public async Task Nothing_acknowledged_is_lost_by_losses_of_power()
    {
        using var run = new CrashRun(
            new CrashOptions
            {
                Rounds = Tier.Count(2, full: 6),
                Seed = 12,
                PowerLoss = true,
            },
            TextWriter.Null
        );
        await run.RunAsync();
    }

    /// <summary>Proves that the tests above would find a log that isn't synced.</summary>
    [Theory, NeedsGcc]
    [Trait("Tier", "Full")]
    [InlineData("lie sync */raft/*.log")]
    [InlineData("lie sync */data/*.log")]
    public async Task A_log_that_is_not_synced_is_noticed(string rule)
    {
        using var run = new CrashRun(
            new CrashOptions
            {
                Rounds = 20,
                Seed = 13,
                PowerLoss = true,
                Tails = "lost",
                Rules = [rule],
            },
            TextWriter.Null
        );
        await Assert.ThrowsAsync<LostWriteException>(run.RunAsync);
    }
}
