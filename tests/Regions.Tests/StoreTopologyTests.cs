namespace TiKvActors.Regions.Tests;

public class StoreTopologyTests
{
    [Fact]
    public void Time_outs_follow_the_shortest_round_trip_to_the_farthest_site_that_answers()
    {
        var topology = new StoreTopology(1, TimeSpan.FromMilliseconds(100));
        topology.SetSites(
            new Dictionary<ulong, string>
            {
                [1] = "a",
                [2] = "a",
                [3] = "b",
                [4] = "c",
            }
        );
        foreach (var (store, milliseconds) in new[] { (2ul, 900), (3ul, 50), (4ul, 300), (4ul, 800) })
            topology.NoteRoundTrip(store, TimeSpan.FromMilliseconds(milliseconds));
        Assert.Equal(6, topology.ExtraTicks);
        for (var probe = 0; probe < 6; probe++)
            topology.NoteSilence(4);
        Assert.Equal(1, topology.ExtraTicks);
    }
}
