using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Imports;
using TiKvActors.Backup.Jobs;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Tests.Jobs;

[Collection<SharedPlayground>]
public sealed class BackupChunkRunnerTests(SharedPlayground cluster) : BackupTestBase
{
    /// <param name="emptyReports">The steps are to read the file, to send its rows, and to verify them.</param>
    [Theory]
    [InlineData(0, 0)]
    [InlineData(2, 3)]
    public async Task Restore_sends_its_job_an_empty_report_after_each_slow_step(int stepSeconds, int emptyReports)
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client, KeyKinds.Raw);
        var backup = await client.Backups.CreateAsync(Location, new() { Keyspace = name, Kinds = KeyKinds.Raw });
        var files = Location.FilesOf(backup.Name, key: null);
        var (_, content) = await files.ReadCompleteAsync(default);
        await InterruptAsync(
            (progress, stop) =>
                client.Backups.RestoreAsync(
                    Location,
                    new() { IntoKeyspace = $"{name}-copy", Progress = progress },
                    stop
                )
        );
        var bulk = new BulkClient(client);
        var import = (await new ImportRecords(bulk).ListAsync(default)).MaxBy(known => known.Id)!;
        var closed = ImportRecords.RangesOf(import).Single();
        // The range is a whole keyspace, so it begins with the prefix that PD's record lacks.
        var target = closed with { Prefix = closed.Start };
        var restore = new ChunkTask.Types.Restore
        {
            Parts = { target.ToMessage(content.AllFiles().Single()) },
            ImportId = import.Id,
            CommitTs = import.CommitTs,
        };
        var order = new ChunkTask { Restore = restore, BatchBytes = 1 << 20 };
        var time = new VirtualTime();
        time.OnUse = () => time.Pass(TimeSpan.FromSeconds(stepSeconds));
        var reports = new List<ChunkProgress>();

        await new BackupChunkRunner(bulk, files, storeId: 0, order, ReportAsync, time).RunAsync(default);
        await client.Imports.AbortAsync(import.Id);

        Assert.Equal(emptyReports, reports.Count(report => report.Keys == 0));
        Assert.Equal(Rows.Count, reports.Sum(report => report.Keys));

        Task ReportAsync(ChunkProgress report, CancellationToken cancellation)
        {
            reports.Add(report);
            return Task.CompletedTask;
        }
    }
}
