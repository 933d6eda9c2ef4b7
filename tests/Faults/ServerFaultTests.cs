using System.Diagnostics;
using TiKvActors.Client;
using TiKvActors.Faults.Clocks;
using TiKvActors.Protocol;

namespace TiKvActors.Faults;

/// <summary>Tests clusters of separate node processes in which PD's node has a fault.</summary>
[Trait("Tier", "Full")]
public sealed class ServerFaultTests(ITestOutputHelper print)
{
    [Fact, NeedsGcc]
    public async Task Timestamps_stay_in_order_when_all_clocks_jump()
    {
        using var folder = new TemporaryDirectory();
        var clocks = Enumerable.Range(0, 3).Select(n => new ClockShift(folder.File($"clock-{n}"))).ToArray();
        await using var cluster = new ServerCluster(3, print) { Environment = n => clocks[n].Start() };
        await cluster.StartAsync(0, 1, 2);
        await cluster.AreMembersAsync(0, 1, 2);
        var order = new TimestampOrder();
        await using var load = await ClusterLoad.StartAsync(cluster.Endpoints, order);
        var pd = cluster.NodeAt((await cluster.ShowAsync(0)).Pd);
        await using var client = await TikvClient.ConnectAsync(cluster.Endpoints);
        foreach (var hours in new[] { -1, 1, 0, 2 })
        {
            Array.ForEach(clocks, clock => clock.Set(TimeSpan.FromHours(hours)));
            await Eventually.TrueAsync(() => IsAheadByAsync(hours), "PD believes the clocks");
            await load.ProgressAsync();
        }

        await Eventually.TrueAsync(
            () =>
                DateTimeOffset.FromUnixTimeMilliseconds(TimestampLayout.Physical((long)order.Greatest))
                > DateTimeOffset.UtcNow.AddHours(1.5),
            "PD believes its clock"
        );

        // PD's clock is corrected, so it is now behind the issued timestamps. New timestamps must still advance,
        // because locks expire by them.
        Array.ForEach(clocks, clock => clock.Set(TimeSpan.Zero));
        await Eventually.TrueAsync(() => IsAheadByAsync(0), "PD believes the clocks");
        var reached = TimestampLayout.Physical((long)order.Greatest);
        await Eventually.TrueAsync(
            () => TimestampLayout.Physical((long)order.Greatest) > reached + 5_000,
            "timestamps advance"
        );
        Assert.Contains("TKA414", cluster[pd].Output, StringComparison.Ordinal);
        await cluster.AreMembersAsync(0, 1, 2);

        // The clock of the next PD is two hours behind the timestamps that were issued. So is the clock of the first
        // PD's node when it is back.
        await cluster[pd].KillAsync();
        await load.ProgressAsync();
        await cluster.StartAsync(pd);
        await cluster.AreMembersAsync(0, 1, 2);
        Assert.Equal(0, await cluster[cluster.NodeAt((await cluster.ShowAsync(pd)).Pd)].TerminateAsync());
        await load.ProgressAsync();
        await load.EndAsync();

        async Task<bool> IsAheadByAsync(int hours) =>
            Math.Round(((await client.GetClockAsync()).Time - DateTimeOffset.UtcNow).TotalHours) == hours;
    }

    [Fact, NeedsGcc]
    public async Task Cluster_survives_a_full_disk_on_the_PD_node_and_recovers()
    {
        using var fs = new FaultFs();
        // With the default reserve, the store would refuse writes before its disk is full. This test needs a disk that
        // is really full.
        await using var cluster = new ServerCluster(3, print)
        {
            Root = fs.Root,
            Environment = _ => fs.Environment,
            Settings = "--set tikv.disk.reserve=1B",
        };
        await cluster.StartAsync(0, 1, 2);
        await cluster.AreMembersAsync(0, 1, 2);
        await using var load = await ClusterLoad.StartAsync(cluster.Endpoints);
        var pd = cluster.NodeAt((await cluster.ShowAsync(0)).Pd);
        fs.Set($"enospc write node-{pd}/*");
        await Eventually.TrueAsync(() => Said("TKA103") > 0, () => $"the store steps down:\n{cluster[pd].Output}");
        await load.ProgressAsync();
        Assert.NotEmpty(fs.Events);

        fs.Set();
        var watch = Stopwatch.StartNew();
        await Eventually.TrueAsync(
            () => Said("TKA101") > Said("TKA103"),
            () => $"the store is open again:\n{cluster[pd].Output}"
        );
        await cluster.AreMembersAsync(0, 1, 2);
        await load.ProgressAsync();
        print.WriteLine($"all is well {watch.Elapsed.TotalSeconds:0.0} s after there was room");
        Assert.InRange(watch.Elapsed, TimeSpan.Zero, TimeSpan.FromSeconds(60));
        // From now on there is no majority without this node.
        await cluster[(pd + 1) % 3].KillAsync();
        await load.ProgressAsync();
        await load.EndAsync();

        int Said(string id) =>
            cluster[pd].Output.Split('\n').Count(line => line.Contains(id, StringComparison.Ordinal));
    }
}
