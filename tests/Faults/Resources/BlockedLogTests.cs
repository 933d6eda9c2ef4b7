namespace TiKvActors.Faults.Resources;

[Trait("Tier", "Full")]
public sealed class BlockedLogTests(ITestOutputHelper print)
{
    [Fact, NeedsGcc]
    public async Task Node_whose_output_is_never_read_starts_rejoins_after_a_pause_and_exits()
    {
        using var folder = new TemporaryDirectory();
        var pipe = folder.File("pipe");
        var script = folder.File("blocked.sh");
        // dd ends when the pipe is full.
        await File.WriteAllTextAsync(
            script,
            $"""
            mkfifo {pipe}
            exec 3<>{pipe}
            dd if=/dev/zero of={pipe} oflag=nonblock
            exec "$@" >&3 2>&3
            """
        );
        await using var cluster = new ServerCluster(3, print);
        var blocked = cluster.Launch(2, within: $"sh {script}");
        await cluster.StartAsync(0, 1);
        await cluster.AreMembersAsync(0, 1, 2);

        await blocked.SignalAsync("STOP");
        await cluster.AreMembersAsync(0, 1);
        await blocked.SignalAsync("CONT");
        await cluster.AreMembersAsync(0, 1, 2);

        Assert.Equal(0, await blocked.TerminateAsync());
    }
}
