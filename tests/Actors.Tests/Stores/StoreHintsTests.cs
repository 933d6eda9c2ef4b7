using TiKvActors.Actors.Tests.Harness;

namespace TiKvActors.Actors.Tests.Stores;

/// <summary>
/// The file <c>stores</c> contains only hints. If it is damaged, locked or not writable, the store must still start
/// sooner or later.
/// </summary>
public sealed class StoreHintsTests
{
    [Fact]
    public async Task Store_starts_with_a_damaged_hints_file()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var node = cluster.Node(1);
        var file = FileOf(node);
        await node.StopAsync();
        await File.WriteAllBytesAsync(file, [0xFF]);
        node.Start();
        await node.Tikv.Started;
        await cluster.LeaderOfAsync("a");
    }

    [Fact]
    public async Task Store_closes_its_engines_after_a_failed_start_so_that_the_next_attempt_can_open_them()
    {
        await using var cluster = await TestCluster.StartAsync(1, "tikv.internal.store.engine-restart-backoff = 100ms");
        var node = cluster.Node(1);
        var file = FileOf(node);
        await node.StopAsync();
        await using (new FileStream(file, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None))
        {
            node.Start();
            var failure = await Assert.ThrowsAsync<IOException>(() => node.Tikv.Started);
            Assert.Contains(file, failure.Message);
        }

        await Eventually.TrueAsync(() => node.Tikv.Engines is not null, "the engines were opened by a later attempt");
    }

    [Fact]
    public async Task Store_runs_although_it_cannot_write_its_hints_file()
    {
        await using var cluster = await TestCluster.StartAsync(2, prepare: c =>
            Directory.CreateDirectory(Path.Combine(c.Node(2).DataDirectory, "stores.tmp"))
        );
        var log = cluster.Node(2).Log;
        await Eventually.TrueAsync(
            () => log.Of("TKA122").Count + log.Of("TKA103").Count > 0,
            "the store has heard of the other one"
        );
        Assert.Empty(log.Of("TKA103"));
    }

    private static string FileOf(TestNode node) => Path.Combine(node.Tikv.Engines!.Directory, "stores");
}
