using TiKvActors.Actors.Backups;
using TiKvActors.Placement.Backups;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Tests.Backups;

/// <summary>Tests a schedule that keeps one backup. Its location has a good one and an abandoned one.</summary>
public sealed class BackupAttemptTests
{
    private readonly MemoryLocation _location = new();
    private readonly StartBackup _order;
    private readonly StoredBackup _good;

    public BackupAttemptTests()
    {
        var spec = new BackupScheduleSpec { Name = "daily", KeepCount = 1 };
        var series = new ScheduledBackupSeries(42, spec);
        _good = new StoredBackup(series.NameAt(1000), IsComplete: true);
        _order = new StartBackup(series.NameAt(3000), spec, series);
        _location.Backups.AddRange([_good, new StoredBackup(series.NameAt(2000), IsComplete: false)]);
    }

    [Fact]
    public async Task Failed_attempt_deletes_the_abandoned_backup_but_not_the_good_one()
    {
        _location.IsFull = true;
        await Assert.ThrowsAsync<IOException>(RunAsync);
        Assert.Equal([_good], _location.Backups);
    }

    [Fact]
    public async Task Backup_that_the_previous_PD_has_completed_is_not_made_again()
    {
        _location.Backups.Add(new StoredBackup(_order.Name, IsComplete: true, Keys: 7));
        Assert.Equal(new BackupRun { IsComplete = true, Keys = 7 }, await RunAsync());
        Assert.Equal(_order.Name, Assert.Single(_location.Backups).Name);
    }

    [Fact]
    public async Task Failed_deletion_is_reported_and_does_not_prevent_the_backup()
    {
        _location.RefusesDeletions = true;
        var outcome = await RunAsync();
        Assert.True(outcome.IsComplete);
        Assert.EndsWith("was not deleted: access denied", outcome.Error);
    }

    [Fact]
    public async Task Backup_without_the_keys_of_a_restore_does_not_replace_the_one_that_has_them()
    {
        var partial = new StoredBackup(_order.Name, IsComplete: true, OmitsImports: true);
        _location.Backups.AddRange([partial with { Name = _order.Series.NameAt(0) }, partial]);
        await RunAsync();
        Assert.Equal([_good, partial], _location.Backups);
    }

    [Fact]
    public async Task Nothing_is_deleted_while_the_location_has_another_history()
    {
        _location.Diverged.Add("log-1@log");
        Assert.True((await RunAsync()).IsComplete);
        Assert.Equal(3, _location.Backups.Count);
    }

    [Fact]
    public async Task Backup_that_a_copy_has_made_under_the_same_name_is_not_adopted()
    {
        _location.Backups.Add(new StoredBackup(_order.Name, IsComplete: true));
        _location.Diverged.Add(_order.Name);
        Assert.False((await RunAsync()).IsComplete);
    }

    [Fact]
    public async Task Last_backup_with_all_its_files_does_not_expire()
    {
        _location.Backups.Add(new StoredBackup(_order.Name, IsComplete: true));
        _location.LacksFiles = _order.Name;
        Assert.Equal(new BackupRun { Error = "a file is missing" }, await RunAsync());
        Assert.Contains(_good, _location.Backups);
    }

    [Fact]
    public async Task Directory_that_is_no_longer_shared_is_reported_and_does_not_prevent_the_backup()
    {
        _location.ProbeProblem = "b:1";
        Assert.Equal(new BackupRun { IsComplete = true, Error = $"{BackupAttempt.NotShared} (b:1)" }, await RunAsync());
    }

    [Theory]
    [InlineData(false, null, false)]
    [InlineData(true, "b:1", false)]
    [InlineData(true, null, true)]
    public async Task Directory_without_the_earlier_backups_is_used_only_if_it_is_shared_and_not_empty(
        bool hasOthers,
        string? probeProblem,
        bool isUsed
    )
    {
        var spec = new BackupScheduleSpec(_order.Spec) { Location = Path.GetTempPath() };
        var order = _order with { Spec = spec, HasEarlierBackup = true };
        _location.ProbeProblem = probeProblem;
        _location.Backups.Clear();
        if (hasOthers)
            _location.Backups.Add(new StoredBackup("manual", IsComplete: true));

        var outcome = await new BackupAttempt(_location, order, CancellationToken.None).RunAsync(_ => { });

        Assert.Equal(isUsed, outcome.IsComplete);
    }

    private Task<BackupRun> RunAsync() =>
        new BackupAttempt(_location, _order, CancellationToken.None).RunAsync(_ => { });

    private sealed class MemoryLocation : IBackupClient
    {
        public List<StoredBackup> Backups { get; } = [];

        public List<string> Diverged { get; } = [];

        public bool IsFull { get; set; }

        public bool RefusesDeletions { get; set; }

        public string? LacksFiles { get; set; }

        public string? ProbeProblem { get; set; }

        public Task<string?> ProbeAsync(BackupScheduleSpec spec, CancellationToken cancellationToken) =>
            Task.FromResult(ProbeProblem);

        public Task<string?> CheckFilesAsync(
            BackupScheduleSpec spec,
            string name,
            CancellationToken cancellationToken
        ) => Task.FromResult(name == LacksFiles ? "a file is missing" : null);

        public Task<IReadOnlyList<StoredBackup>> ListAsync(string location, CancellationToken cancellationToken) =>
            Task.FromResult<IReadOnlyList<StoredBackup>>([.. Backups]);

        public Task<IReadOnlyList<string>> FindDivergedAsync(string location, CancellationToken cancellationToken) =>
            Task.FromResult<IReadOnlyList<string>>(Diverged);

        public Task<LocationChecked> CheckAsync(CheckLocation order, CancellationToken cancellationToken) =>
            throw new NotSupportedException();

        public Task<StoredBackup> CreateAsync(
            BackupScheduleSpec spec,
            string name,
            Action<BackupRunProgress> report,
            CancellationToken cancellationToken
        )
        {
            Backups.Add(IsFull ? throw new IOException("disk full") : new StoredBackup(name, IsComplete: true));
            return Task.FromResult(Backups[^1]);
        }

        public Task DeleteAsync(string location, string name, CancellationToken cancellationToken) =>
            RefusesDeletions
                ? throw new IOException("access denied")
                : Task.FromResult(Backups.RemoveAll(b => b.Name == name));

        public Task RunLogBackupAsync(
            LogBackupRecord task,
            Action<LogBackupProgress> report,
            CancellationToken cancellationToken
        ) => throw new NotSupportedException();

        public void FlushLogBackups(ulong timestamp) => throw new NotSupportedException();

        public Task FinishImportAsync(Import import, CancellationToken cancellationToken) =>
            throw new InvalidOperationException("a backup must not finish an import");
    }
}
