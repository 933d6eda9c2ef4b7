using TiKvActors.Backup.Format;
using TiKvActors.Backup.Logs;
using TiKvActors.Client;
using static TiKvActors.Backup.Tests.Samples;

namespace TiKvActors.Backup.Tests.Locations;

/// <summary>Locations with lost files, with unreadable directories, and with the backups of several clusters.</summary>
public sealed class LocationTests : IDisposable
{
    private const string Log = "a@log";

    private readonly TemporaryDirectory _folder = new();
    private readonly BackupLocation _location;

    public LocationTests() => _location = BackupLocation.Open(_folder.Path);

    private static ManifestSummary Staging => Samples.Summary with { ClusterId = 2 };

    public void Dispose()
    {
        _location.Dispose();
        _folder.Dispose();
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Verify_finds_a_missing_segment(int index)
    {
        await WriteLogAsync("a", Samples.Summary, 20, 30, 40);
        await WriteBackupAsync(_location, "a.second", summary: Samples.Summary with { Timestamp = 30 });
        await _location.VerifyLogAsync(Log);

        File.Delete(SegmentsOf(Log)[index]);

        var failure = await Assert.ThrowsAsync<BackupUnreadableException>(() => _location.VerifyLogAsync(Log));
        Assert.Contains("a segment is missing", failure.Message);
        Assert.Equal([failure.Message], (await _location.ListLogsAsync())[0].Problems);
    }

    [Fact]
    public async Task Restore_to_the_end_is_refused_if_the_last_segment_is_missing()
    {
        await WriteLogAsync("a", Samples.Summary, 20, 30);
        File.Delete(SegmentsOf(Log)[1]);

        await Assert.ThrowsAsync<BackupNotFoundException>(() => ChooseAsync(ulong.MaxValue));
        Assert.Equal(20ul, (await ChooseAsync(20)).Timestamp);
    }

    [Fact]
    public async Task Restore_to_the_end_needs_exactly_the_segments_from_its_full_backup_on()
    {
        await WriteLogAsync("a", Samples.Summary, 20, 30, 40, 50);
        await WriteBackupAsync(_location, "a.second", summary: Samples.Summary with { Timestamp = 35 });
        var intact = SegmentsOf(Log).Select(path => (Path: path, Bytes: File.ReadAllBytes(path))).ToList();
        const int NeededSegments = 0b1100;

        for (var damaged = 0; damaged < 0b1111; damaged++)
        {
            foreach (var (index, segment) in intact.Index())
                File.WriteAllBytes(segment.Path, (damaged & (1 << index)) == 0 ? segment.Bytes : []);

            if ((damaged & NeededSegments) == 0)
                Assert.Equal(50ul, (await ChooseAsync(ulong.MaxValue)).Timestamp);
            else
                await Assert.ThrowsAsync<BackupNotFoundException>(() => ChooseAsync(ulong.MaxValue));
        }
    }

    [Fact]
    public async Task Unreadable_old_segment_does_not_hide_that_the_last_one_is_missing()
    {
        await WriteLogAsync("a", Samples.Summary, 20, 30, 40);
        await WriteBackupAsync(_location, "a.second", summary: Samples.Summary with { Timestamp = 25 });
        File.WriteAllText(SegmentsOf(Log)[0], "");
        File.Delete(SegmentsOf(Log)[2]);

        var failure = await Assert.ThrowsAsync<BackupNotFoundException>(() => ChooseAsync(ulong.MaxValue));

        Assert.Contains("lacks changes after timestamp 30", failure.Message);
    }

    [Fact]
    public async Task Segment_of_another_cluster_is_not_replayed()
    {
        await WriteLogAsync("a", Samples.Summary, 20, 30, 40);
        await WriteLogAsync("b", Staging, 20, 30, 40);
        File.Copy(SegmentsOf("b@log")[1], SegmentsOf(Log)[1], overwrite: true);

        await Assert.ThrowsAsync<BackupUnreadableException>(() => _location.VerifyLogAsync(Log));
        await Assert.ThrowsAsync<BackupNotFoundException>(() => ChooseAsync(35, Log));
    }

    [Fact]
    public async Task Verify_reads_every_full_backup_that_a_restore_may_begin_with()
    {
        await WriteLogAsync("a", Samples.Summary, 20, 30);
        await WriteBackupAsync(_location, "a.second", summary: Samples.Summary with { Timestamp = 25 });
        var file = Directory.GetFiles(_folder.File("a.second"), "*.rows").Single();
        File.Delete(file);

        Assert.Contains(
            file,
            (await Assert.ThrowsAsync<BackupUnreadableException>(() => _location.VerifyLogAsync(Log))).Message
        );
    }

    [Fact]
    public async Task Backups_of_two_clusters_need_a_name()
    {
        await WriteBackupAsync(_location, "production");
        await WriteBackupAsync(_location, "staging", summary: Staging with { Timestamp = 11 });

        var refusal = await Assert.ThrowsAsync<InvalidRequestException>(() => _location.GetAsync());

        Assert.Contains($"{ulong.MaxValue} (newest: production), 2 (newest: staging)", refusal.Message);
    }

    [Fact]
    public async Task Backups_of_two_histories_need_a_name()
    {
        await WriteBackupAsync(_location, "common", summary: InEras(1) with { Timestamp = 10 });
        await WriteBackupAsync(_location, "abandoned", summary: InEras(1, 3) with { Timestamp = 99 });
        Assert.Equal("abandoned", (await _location.GetAsync()).Name);

        await WriteBackupAsync(_location, "present", summary: InEras(1, 5) with { Timestamp = 20 });

        Assert.Matches(
            "present .*, or abandoned ",
            (await Assert.ThrowsAsync<InvalidRequestException>(() => _location.GetAsync())).Message
        );
    }

    [Fact]
    public async Task Log_that_has_lost_its_end_with_its_last_segment_is_not_intact()
    {
        await WriteLogAsync("a", InEras(1), 20, 30);
        File.Delete(SegmentsOf(Log)[1]);
        File.Delete(_folder.File($"{Log}/end"));

        await Assert.ThrowsAsync<BackupUnreadableException>(() => _location.VerifyLogAsync(Log));
        await Assert.ThrowsAsync<BackupNotFoundException>(() => ChooseAsync(ulong.MaxValue));
        Assert.Equal(20ul, (await ChooseAsync(20)).Timestamp);
    }

    [Fact]
    public async Task Backups_of_two_ranges_need_a_name()
    {
        var summary = Samples.Summary with { Scope = "a range of keyspace DEFAULT" };
        await WriteBackupAsync(_location, "a", summary: summary);
        await WriteBackupAsync(_location, "b", summary: summary);
        Assert.Equal("b", (await _location.GetAsync()).Name);
        var files = _location.FilesOf("c", null);
        await files.WriteManifestAsync(
            summary,
            await WriteRowsAsync(files) with
            {
                Sections = [new(Range("a", "b"), [])],
            },
            default
        );

        await Assert.ThrowsAsync<InvalidRequestException>(() => _location.GetAsync());
    }

    [Fact]
    public async Task Time_that_only_one_log_covers_does_not_choose_the_cluster()
    {
        await WriteLogAsync("a", Samples.Summary, 20);
        await WriteLogAsync("b", Staging, 30);

        await Assert.ThrowsAsync<InvalidRequestException>(() => ChooseAsync(25));
        Assert.Equal(2ul, (await ChooseAsync(25, "b@log")).ClusterId);
        Assert.Equal(20ul, (await ChooseAsync(ulong.MaxValue, "a.first")).Timestamp);
    }

    [Fact]
    public async Task Log_that_cannot_be_read_is_not_passed_over_for_an_older_one()
    {
        await WriteLogAsync("a", Samples.Summary, 20);
        await WriteLogAsync("b", Samples.Summary, 30);
        File.WriteAllText(SegmentsOf("b@log")[0], "");

        await Assert.ThrowsAsync<BackupUnreadableException>(() => ChooseAsync(ulong.MaxValue, keyspace: "shop"));
    }

    [Fact]
    public async Task Folders_that_cannot_be_read_are_listed_and_prevent_only_a_guess()
    {
        Needs.Unix("symbolic links");
        await WriteLogAsync("a", Samples.Summary, 20);
        await WriteLogAsync("b", Samples.Summary, 30);
        // Unlike permissions, these stop root, too.
        Directory.CreateDirectory(_folder.File("manual/manifest.json"));
        File.CreateSymbolicLink(_folder.File("b@log/rows"), "rows");

        Assert.Equal(
            [BackupState.Damaged, BackupState.Complete, BackupState.Complete],
            (await _location.ListAsync()).Select(b => b.State)
        );
        Assert.Equal([0, 1], (await _location.ListLogsAsync()).Select(log => log.Problems.Count));
        await _location.VerifyLogAsync(Log);
        await Assert.ThrowsAsync<BackupUnreadableException>(() => _location.GetAsync());
    }

    private static ManifestSummary InEras(params ulong[] ids)
    {
        var timeline = new Protocol.Timeline { Eras = { ids.Select(id => new Protocol.Era { Id = id }) } };
        return Samples.Summary with { Mark = timeline.LastMark, Timeline = timeline };
    }

    private string[] SegmentsOf(string log) =>
        [.. Directory.GetFiles(_folder.File(log), "*.json").Order(StringComparer.Ordinal)];

    private Task<ManifestSummary> ChooseAsync(ulong timestamp, string? name = null, string? keyspace = null) =>
        PointInTimeRestore.UseAsync(
            _location,
            new()
            {
                ToTimestamp = timestamp,
                Name = name,
                Keyspace = keyspace,
            },
            new LogEndCheck(tasks: [], now: default),
            (_, found) => Task.FromResult(found.Summary),
            default
        );

    /// <summary>Writes a full backup, and a log from its timestamp on, with a segment for each checkpoint.</summary>
    private async Task WriteLogAsync(string task, ManifestSummary summary, params ulong[] checkpoints)
    {
        await WriteBackupAsync(_location, $"{task}.first", summary: summary);
        var writer = new BackupLogWriter(_location.LogOf($"{task}@log", null), summary.Timestamp, segmentLength: 1);
        foreach (var checkpoint in checkpoints)
            await writer.CheckpointAsync(
                checkpoint,
                summary,
                new ManifestContent([], new Dictionary<string, string>(), [], []),
                default
            );
    }
}
