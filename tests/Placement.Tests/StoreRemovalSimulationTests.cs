namespace TiKvActors.Placement.Tests;

public sealed class StoreRemovalSimulationTests
{
    private static int Seeds => Tier.Count(40, full: 300);

    [Fact]
    public void Removed_stores_lose_all_their_regions_in_random_histories()
    {
        var removed = 0;
        for (var seed = 1; seed <= Seeds; seed++)
        {
            var simulation = new StoreRemovalSimulation(seed);
            try
            {
                simulation.Run(400);
            }
            catch (Exception e)
            {
                throw new InvalidOperationException($"seed {seed}: {e.Message}", e);
            }

            removed += simulation.Removed;
        }

        Assert.True(removed > Seeds, $"{Seeds} runs removed {removed} stores only");
    }
}
