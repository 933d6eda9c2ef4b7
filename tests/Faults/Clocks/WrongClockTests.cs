using System.Globalization;
using TiKvActors.Backup;
using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Faults.Clocks;

[Trait("Tier", "Full")]
public sealed class WrongClockTests(ITestOutputHelper print)
{
    [Fact, NeedsGcc]
    public async Task One_clock_that_is_ahead_expires_nothing()
    {
        using var folder = new TemporaryDirectory();
        var clocks = Enumerable.Range(0, 3).Select(n => new ClockShift(folder.File($"clock-{n}"))).ToArray();
        await using var cluster = new ServerCluster(3, print)
        {
            Settings = "--api v2",
            Environment = n => clocks[n].Start(),
        };
        await cluster.StartAsync(0, 1, 2);
        await cluster.AreMembersAsync(0, 1, 2);
        await using var client = await TikvClient.ConnectAsync(cluster.Endpoints);
        using var location = BackupLocation.Open(folder.File("backups"));
        await client.Raw.BatchPutAsync([
            .. Enumerable.Range(0, 1000).Select(i => new RawKeyValue($"k{i:000}", "v", TimeSpan.FromHours(1))),
        ]);
        for (var i = 1; i < 10; i++)
            await cluster.RunAsync("ctl", "region", "split", $"k{i}00");

        // In turn, the wrong clock is that of each leader, of each follower, and of PD's node.
        foreach (var clock in clocks)
        {
            clock.Set(TimeSpan.FromHours(2));
            var saved = (await client.Backups.CreateAsync(location)).Keys;
            var read = await client.Raw.ScanAsync("", "").CountAsync();
            var ahead = await PdTimeAsync(client) - DateTimeOffset.UtcNow;
            Assert.Equal((1000, 1000, 0), (saved, read, (int)ahead.TotalMinutes));
            clock.Set(TimeSpan.Zero);
        }
    }

    [Fact, NeedsGcc]
    public async Task Time_of_day_finds_its_moment_after_the_clock_was_ahead()
    {
        await using var node = new LoneNode(print);
        var cluster = node.Cluster;
        await cluster.StartAsync(0);
        await node.CommitAsync(("k", "old"));
        await cluster.RunAsync("backup", "log", "start", node.Backups);
        node.Clock.Set(TimeSpan.FromHours(1));
        await node.CommitAsync(("k", "while ahead"));
        var whileAhead = Now();
        var exportWhileAhead = await cluster.TryAsync("txn", "export", "--at", whileAhead);
        await cluster[0].TerminateAsync();
        node.Clock.Set(TimeSpan.Zero);
        await cluster.StartAsync(0);
        await using var client = await node.ConnectAsync();
        await TimestampsAdvanceAsync(client);

        await node.CommitAsync(("k", "good"));
        await TimestampsAdvanceAsync(client);
        var time = Now();
        await TimestampsAdvanceAsync(client);
        await node.CommitAsync(("k", "mistake"));
        await node.WaitForLogAsync();

        Assert.Equal("good", await node.RestoreAsync("--to", time));
        Assert.Equal(
            "# tkv export: escaped\nk\tgood\n# tkv export: end",
            await cluster.RunAsync("txn", "export", "--at", time)
        );
        var change = (await cluster.RunAsync("watch", "--from", time, "--ordered", "--limit", "1")).Split('\t');
        Assert.Equal("mistake", change[^1]);
        Assert.InRange(Parse(change[0]), Parse(time), DateTimeOffset.UtcNow);
        await cluster.RunAsync("ctl", "flashback", "--all", "--to", time);
        Assert.Equal("good", await cluster.RunAsync("txn", "get", "k"));
        Assert.Contains("ahead of wall-clock time", (await cluster.TryAsync("ctl", "diagnose")).Output);
        Assert.Contains("this machine's clock", exportWhileAhead.Error);
        Assert.Contains(
            "clock was changed",
            (await cluster.TryAsync("restore", node.Backups, "--to", whileAhead)).Error
        );

        // Raw keys expire by the wall-clock time, so a backup has to keep and compare this one.
        await client.Raw.BatchPutAsync([new RawKeyValue("r", "v", TimeSpan.FromMinutes(30))]);
        using var location = BackupLocation.Open(node.Backups);
        var backup = await client.Backups.CreateAsync(location, new() { Kinds = KeyKinds.Raw, Keyspace = "DEFAULT" });
        Assert.InRange(backup.Time, Parse(time), DateTimeOffset.UtcNow);
        await client.Raw.DeleteAsync("r");
        Assert.False(Assert.Single(await client.Backups.CompareAsync(location, new() { Name = backup.Name })).IsEqual);

        static string Now() => DateTime.UtcNow.ToString("O", CultureInfo.InvariantCulture);

        static DateTimeOffset Parse(string text) => DateTimeOffset.Parse(text, CultureInfo.InvariantCulture);
    }

    private static async Task<DateTimeOffset> PdTimeAsync(TikvClient client) =>
        DateTimeOffset.FromUnixTimeMilliseconds(TimestampLayout.Physical((long)await client.Admin.GetTimestampAsync()));

    private static async Task TimestampsAdvanceAsync(TikvClient client)
    {
        var later = (await PdTimeAsync(client)).AddMilliseconds(100);
        await Eventually.TrueAsync(async () => await PdTimeAsync(client) > later, "timestamps advance");
    }
}
