using System.Text;
using TiKvActors.Host.Playground;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Space;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Stores;
using static TiKvActors.Faults.Disks.IngestionSteps;

namespace TiKvActors.Faults.Disks;

/// <summary>Cuts the power at each fail point of the <see cref="IngestionSteps"/>, and after the last.</summary>
[Trait("Tier", "Full")]
public sealed class IngestionTests(ITestOutputHelper output)
{
    [Theory, NeedsGcc]
    [InlineData(false, "lost")]
    [InlineData(true, "torn")]
    public Task Import_is_completed_and_counted_once_after_a_power_loss(bool keepNames, string tails) =>
        LosePowerAtEachStepAsync("import", keepNames, tails, data =>
        {
            // Rows are at most one entry ahead of the applied index, and values come before their records.
            string[] possible = AppliedIndex(data) switch
            {
                < PutIndex => ["- - -"],
                PutIndex => ["old old -", "new old -", "new old new"],
                _ => ["new old new"],
            };
            Assert.Contains(Rows(data), possible);
            var mayLackSizeScan = Rows(data) == "old old -";

            ApplyLog(data);
            Assert.Equal("new old new", Rows(data));
            Assert.Equal(4, data.ReadApplyState(RegionId)!.MvccStats.StoredRows);
            if (!mayLackSizeScan || data.ReadSizeScan(RegionId) is not null)
                Assert.Equal(4, MaxRowsBySizeScan(data));
        });

    [Theory, NeedsGcc]
    [InlineData(false, "lost")]
    [InlineData(true, "torn")]
    public Task Snapshot_replaces_rows_MVCC_stats_and_size_scan_together_after_a_power_loss(
        bool keepNames,
        string tails
    ) => LosePowerAtEachStepAsync("snapshot", keepNames, tails, data =>
        {
            if (data.ReadRegionState(RegionId)!.State == PeerState.Normal && AppliedIndex(data) == PutIndex)
            {
                Assert.Equal("old old -", Rows(data));
                Assert.Equal(2, MaxRowsBySizeScan(data));
            }

            InstallSnapshot(data);
            Assert.Equal("new - new", Rows(data));
            Assert.Equal(FilesIndex, data.ReadApplyState(RegionId)!.MvccStats.CountedSince);
            Assert.Null(MaxRowsBySizeScan(data));
        });

    private async Task LosePowerAtEachStepAsync(string steps, bool keepNames, string tails, Action<DataEngine> check)
    {
        var stops = new List<string>();
        for (var stopAt = 1; !stops.Contains("done"); stopAt++)
        {
            using var fs = new FaultFs();
            using var probe = ChildProcess.Start(
                typeof(Probe).Assembly.Location,
                ["probe", fs.Root, steps, $"{stopAt}"],
                fs.Environment
            );
            var stop = await probe.StandardOutput.ReadLineAsync();
            probe.Kill();
            await probe.WaitForExitAsync();
            Assert.True(stop is not null, await probe.StandardError.ReadToEndAsync());
            stops.Add(stop);

            var loss = fs.LosePower(keepNames, tails, (ulong)stopAt);
            output.WriteLine($"power loss at {stop}:\n{loss}");
            using var engines = StoreEngines.Open(Path.Combine(fs.Root, "store"));
            check(engines.Data);
        }

        Assert.Equal(2, stops.Count(stop => stop == FailPoints.FamilyIngested));
    }

    private static string Rows(DataEngine data)
    {
        using var snapshot = data.NewSnapshot();
        byte[]?[] values =
        [
            snapshot.Get(ColumnFamily.Default, "a"u8),
            snapshot.Get(ColumnFamily.Default, "b"u8),
            snapshot.Get(ColumnFamily.Write, "c"u8),
        ];
        return string.Join(' ', values.Select(value => value is null ? "-" : Encoding.UTF8.GetString(value)));
    }

    /// <returns>Null if no valid size scan is saved.</returns>
    private static long? MaxRowsBySizeScan(DataEngine data)
    {
        var section = NewSection();
        SavedSizeScans.Restore(data, section);
        return section.MaxSize?.Rows;
    }
}
