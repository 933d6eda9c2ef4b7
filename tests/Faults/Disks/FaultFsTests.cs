using System.Diagnostics;
using System.Text;
using TiKvActors.Host.Playground;
using TiKvActors.Storage;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Faults.Disks;

/// <summary>Tests the file-system layer itself: what a power loss leaves, and which operations fail.</summary>
public sealed class FaultFsTests
{
    [Fact, NeedsGcc]
    public async Task Content_survives_a_power_loss_once_its_file_is_synced_and_names_once_their_directory_is()
    {
        using var fs = new FaultFs();
        await ProbeAsync(
            fs,
            [
                "file",
                "kept",
                "synced",
                "append",
                "kept",
                " and more",
                "file",
                "deleted",
                "x",
                "file",
                "moved",
                "y",
                "names",
            ],
            ["append", "kept", " and yet more", "delete", "deleted", "rename", "moved", "new", "file", "unnamed", "z"]
        );
        fs.LosePower(keepNames: false, "lost", 1);
        Assert.Equal(["deleted", "kept", "moved"], Names(fs));
        Assert.Equal("synced", Read(fs, "kept"));
    }

    [Fact, NeedsGcc]
    public async Task File_names_may_survive_a_power_loss_without_the_content_of_the_files()
    {
        using var fs = new FaultFs();
        await ProbeAsync(
            fs,
            ["file", "old", "x", "append", "unsynced", "y", "names"],
            ["rename", "unsynced", "old", "append", "new", "z"]
        );
        fs.LosePower(keepNames: true, "lost", 1);
        Assert.Equal(["new", "old"], Names(fs));
        Assert.Equal("", Read(fs, "old"));
        Assert.Equal("", Read(fs, "new"));
    }

    [Theory, NeedsGcc]
    [InlineData("prefix")]
    [InlineData("torn")]
    [InlineData("garbage")]
    [InlineData("zeros")]
    [InlineData("holes")]
    public async Task Power_loss_may_leave_any_part_of_an_unsynced_tail_but_keeps_what_was_synced(string tails)
    {
        var whole = "synced" + new string('u', 20_000);
        using var fs = new FaultFs();
        await ProbeAsync(fs, ["file", "log", "synced", "names", "append", "log", whole[6..]]);
        fs.LosePower(keepNames: false, tails, 7);
        var left = Read(fs, "log");
        Assert.StartsWith("synced", left, StringComparison.Ordinal);
        Assert.NotEqual(whole, left);
        Assert.NotEqual("synced", left);
        if (tails is "prefix" or "torn")
            Assert.StartsWith(left, whole, StringComparison.Ordinal);
        else
            Assert.Equal(
                tails == "garbage",
                left.Any(c => c is not ('\0' or 'u') && !"synced".Contains(c, StringComparison.Ordinal))
            );
    }

    [Fact, NeedsGcc]
    public async Task A_lying_or_failed_sync_keeps_nothing()
    {
        using var fs = new FaultFs();
        fs.Set("lie sync lied");
        await ProbeAsync(fs, ["file", "lied", "x", "names"]);
        Assert.Equal(["lie sync lied"], fs.Events);
        fs.LosePower(keepNames: false, "lost", 1);
        Assert.Equal("", Read(fs, "lied"));
    }

    [Fact, NeedsGcc]
    public async Task Unsynced_writes_of_successive_processes_are_lost_in_a_power_loss()
    {
        using var fs = new FaultFs();
        await ProbeAsync(fs, ["file", "log", "first", "names", "append", "log", " second"]);
        await ProbeAsync(fs, ["append", "log", " third"]);
        fs.LosePower(keepNames: false, "lost", 1);
        Assert.Equal("first", Read(fs, "log"));
        await ProbeAsync(fs, ["append", "log", " fourth", "file", "other", "x", "names"]);
        fs.LosePower(keepNames: false, "lost", 1);
        Assert.Equal("first", Read(fs, "log"));
    }

    [Fact, NeedsGcc]
    public async Task Store_survives_a_power_loss_with_the_rows_that_were_synced()
    {
        using var fs = new FaultFs();
        await ProbeAsync(fs, ["row", "a"], ["row", "b", "sync-rows", "row", "c"]);
        fs.LosePower(keepNames: false, "lost", 1);
        Assert.Equal(["store"], Names(fs));
        using var engines = StoreEngines.Open(Path.Combine(fs.Root, "store"));
        using var snapshot = engines.Data.NewSnapshot();
        Assert.NotNull(snapshot.Get(ColumnFamily.Default, "a"u8));
        Assert.NotNull(snapshot.Get(ColumnFamily.Default, "b"u8));
        Assert.Null(snapshot.Get(ColumnFamily.Default, "c"u8));
    }

    [Fact, NeedsGcc]
    public async Task Writes_syncs_and_creations_fail_on_the_configured_files()
    {
        using var fs = new FaultFs();
        fs.Set("eio write written", "enospc create created", "eio sync synced.tmp");
        foreach (var step in new[] { "file written", "file created", "durable-file synced" })
            Assert.Contains(
                "Exception",
                await FailingProbeAsync(fs, [.. step.Split(' '), "x"]),
                StringComparison.Ordinal
            );
        await ProbeAsync(fs, ["durable-file", "other", "x"]);
        Assert.Equal(["eio write written", "enospc create created", "eio sync synced.tmp"], fs.Events);
    }

    [Fact, NeedsGcc]
    public async Task Stalled_operation_continues_when_the_fault_is_lifted()
    {
        using var fs = new FaultFs();
        fs.Set("stall sync *");
        using var probe = Start(fs, ["file", "log", "x"]);
        await Eventually.TrueAsync(() => fs.Events.Count > 0, () => "the stall");
        Assert.Equal(["stall sync log"], fs.Events);
        fs.Set();
        Assert.Equal("done", await probe.StandardOutput.ReadLineAsync());
        await KillAsync(probe);
    }

    [Fact, NeedsGcc]
    public async Task Delayed_operation_continues_after_its_delay()
    {
        using var fs = new FaultFs();
        fs.Set("delay sync log 1000");
        var watch = Stopwatch.StartNew();
        await ProbeAsync(fs, ["file", "log", "x"]);
        Assert.True(watch.ElapsedMilliseconds >= 1000);
        Assert.Equal(["stall sync log"], fs.Events);
    }

    [Fact, NeedsGcc]
    public async Task Writes_fail_only_beyond_the_quota()
    {
        using var fs = new FaultFs();
        fs.Set("quota write . 20000");
        await ProbeAsync(fs, ["file", "log", new string('x', 10_000)]);
        Assert.Contains(
            "No space left",
            await FailingProbeAsync(fs, ["append", "log", new string('x', 20_000)]),
            StringComparison.Ordinal
        );
        fs.Set("quota write . 100000");
        await ProbeAsync(fs, ["append", "log", new string('x', 20_000)]);
    }

    /// <summary>
    /// This test kills RocksDB while it begins a new log or writes its MANIFEST, which <see cref="CrashTests"/> seldom
    /// does. The moment of a kill can't be repeated, so the test has no seed.
    /// </summary>
    [Fact, NeedsGcc]
    public async Task Data_engine_keeps_synced_writes_and_leaves_no_gap_whenever_the_power_fails()
    {
        using var fs = new FaultFs();
        var random = new Random();
        var synced = 0ul;
        var loss = "";
        for (var round = 1; round <= Tier.Count(4, full: 30); round++)
        {
            using var probe = Start(fs, ["endless-rows"]);
            var said = await probe.StandardOutput.ReadLineAsync();
            if (said is not null)
                await Task.Delay(random.Next(50));
            await KillAsync(probe);
            var errors = await probe.StandardError.ReadToEndAsync();
            Assert.True(
                errors == "" && ulong.TryParse(said, out var found) && found >= synced,
                $"round {round}: index {synced} was synced, index {said} was found. {errors}\n"
                    + $"the power loss before it:\n{loss}"
            );
            // The kill may have cut the last line short.
            synced = $"{said}\n{await probe.StandardOutput.ReadToEndAsync()}".Split('\n').SkipLast(1).Max(ulong.Parse);
            loss = fs.LosePower(keepNames: random.Next(2) == 0, "random", (ulong)random.Next());
        }
    }

    private static IEnumerable<string> Names(FaultFs fs) =>
        Directory.GetFileSystemEntries(fs.Root).Select(p => Path.GetFileName(p)).Order(StringComparer.Ordinal);

    private static string Read(FaultFs fs, string name) =>
        Encoding.Latin1.GetString(File.ReadAllBytes(Path.Combine(fs.Root, name)));

    /// <summary>Runs the steps, then kills the process.</summary>
    private static async Task ProbeAsync(FaultFs fs, params string[][] steps)
    {
        using var probe = Start(fs, steps.SelectMany(s => s));
        var said = await probe.StandardOutput.ReadLineAsync();
        Assert.True(said == "done", $"{said}{await ErrorsAsync(probe, said)}");
        await KillAsync(probe);
    }

    private static async Task<string> FailingProbeAsync(FaultFs fs, string[] steps)
    {
        using var probe = Start(fs, steps);
        var said = await probe.StandardOutput.ReadLineAsync();
        if (said is not null)
            await KillAsync(probe);
        Assert.Null(said);
        return await probe.StandardError.ReadToEndAsync();
    }

    private static Process Start(FaultFs fs, IEnumerable<string> steps) =>
        ChildProcess.Start(typeof(Probe).Assembly.Location, ["probe", fs.Root, .. steps], fs.Environment);

    private static async Task<string> ErrorsAsync(Process probe, string? said) =>
        said == "done" ? "" : await probe.StandardError.ReadToEndAsync();

    private static async Task KillAsync(Process probe)
    {
        probe.Kill();
        await probe.WaitForExitAsync();
    }
}
